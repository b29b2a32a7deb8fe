// Reads more of a task's fields by embedding Task, and stores, compares and fakes tasks.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"reflect"
	"slices"

	"program/troika"
)

type timing struct {
	CompletedAt string `json:"completed_at"`
	Deadline    string `json:"deadline"`
}

type fullTask struct {
	troika.Task
	timing
	Priority int `json:"priority"`
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx := context.Background()
	client := must(troika.FromEnv())
	id := must(client.Submit(ctx, "idle", troika.Request{Input: map[string]int{"embedded": 1}, Priority: 7}))
	check(client.Cancel(ctx, id))

	var full fullTask
	check(client.Call(ctx, "GET", "/api/v1/tasks/"+id, nil, &full))
	fmt.Println("embedded:", full.Status, full.Priority, full.CompletedAt != "", full.Deadline == "")

	task := must(client.Get(ctx, id))
	fmt.Println("unchanged:", reflect.DeepEqual(task, must(client.Get(ctx, id))))

	var stored map[string]any
	check(json.Unmarshal(must(json.Marshal(task)), &stored))
	var names []string
	for name := range stored {
		names = append(names, name)
	}
	slices.Sort(names)
	fmt.Println("stored:", names)
	fmt.Println("fake:", string(must(json.Marshal(troika.Task{ID: "fake", Status: "failed"}))))
}
