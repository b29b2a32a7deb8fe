// Finds out why a task is stalled after a wait has timed out.
package main

import (
	"context"
	"fmt"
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
	id, err := client.Submit(ctx, "idle", troika.Request{Input: map[string]int{"block": 1}})
	if err != nil {
		log.Fatal(err)
	}
	limited, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if _, err := client.Wait(limited, id); err != context.DeadlineExceeded {
		log.Fatal("expected a timeout, but got ", err)
	}

	task, err := client.Get(ctx, id)
	if err != nil {
		log.Fatal(err)
	}
	var waiting *troika.Waiting = task.Waiting
	fmt.Println("waiting for:", waiting.For)
	fmt.Println("has a reason:", waiting.Reason != "")
}
