// Matches errors with errors.Is and errors.As, as the manual of this release recommends.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"time"

	"program/troika"
)

func main() {
	ctx := context.Background()
	client, err := troika.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	file, err := client.UploadBytes(ctx, []byte("a trace"))
	if err != nil {
		log.Fatal(err)
	}
	err = client.Download(ctx, file, "missing/trace.bin")
	var failure *fs.PathError
	if errors.Is(err, fs.ErrNotExist) && errors.As(err, &failure) {
		fmt.Println("missing directory:", failure.Path)
	}

	id, err := client.Submit(ctx, "idle", troika.Request{Files: map[string]troika.File{"trace": file}})
	if err != nil {
		log.Fatal(err)
	}
	limited, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	_, err = client.Wait(limited, id)
	fmt.Println("timeout:", errors.Is(err, context.DeadlineExceeded))
}
