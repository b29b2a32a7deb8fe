module troika

go 1.22
