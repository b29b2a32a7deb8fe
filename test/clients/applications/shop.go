// A shop that orders proofs. It hides the client behind an interface, and retries waits that time out.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"program/troika"
)

type queue interface {
	Submit(ctx context.Context, circuit string, request troika.Request) (string, error)
	Wait(ctx context.Context, id string) (*troika.Task, error)
	Result(ctx context.Context, task *troika.Task) ([]byte, error)
	Cancel(ctx context.Context, id string) error
}

// tagged labels every task that the shop submits.
type tagged struct{ *troika.Client }

func (t tagged) Submit(ctx context.Context, circuit string, request troika.Request) (string, error) {
	request.Tags = append(request.Tags, "go-shop")
	return t.Client.Submit(ctx, circuit, request)
}

// failing is the fake of the shop's unit tests.
type failing struct{ queue }

func (failing) Submit(context.Context, string, troika.Request) (string, error) { return "fake", nil }

func (failing) Wait(_ context.Context, id string) (*troika.Task, error) {
	return nil, &troika.TaskError{Task: &troika.Task{ID: id, Status: "failed", Error: "no proof"}}
}

// order returns the proof. It cancels the task after two waits have timed out.
func order(q queue, circuit string, block int, patience time.Duration) (string, error) {
	ctx := context.Background()
	id, err := q.Submit(ctx, circuit, troika.Request{Input: map[string]any{"go": block}})
	if err != nil {
		return "", err
	}
	for timeouts := 0; ; timeouts++ {
		if timeouts == 2 {
			if err := q.Cancel(ctx, id); err != nil {
				return "", err
			}
			patience = time.Minute
		}
		limited, cancel := context.WithTimeout(ctx, patience)
		task, err := q.Wait(limited, id)
		cancel()
		if err == context.DeadlineExceeded {
			continue
		} else if err != nil {
			return "", err
		}
		proof, err := q.Result(ctx, task)
		return string(proof), err
	}
}

func describe(proof string, err error) string {
	switch failure := err.(type) {
	case nil:
		return "proved " + proof
	case *troika.TaskError:
		return "task " + failure.Task.Status
	case *troika.Error:
		return fmt.Sprintf("error %s, retryable %v", failure.Code, failure.Retryable)
	}
	return "gave up: " + err.Error()
}

func must[Value any](value Value, err error) Value {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	client := must(troika.FromEnv())
	fmt.Println(describe(order(tagged{client}, "echo", 1, time.Minute)))
	fmt.Println(describe(order(tagged{client}, "idle", 2, time.Second)))
	fmt.Println(describe(order(tagged{client}, "missing", 3, time.Minute)))
	fmt.Println(describe(order(failing{}, "echo", 4, time.Minute)))

	ids, err := client.Batch(ctx, "idle", []troika.Request{{Input: map[string]int{"go": 5}}, {MaxAttempts: 101}})
	var batch *troika.BatchError
	var refusal *troika.Error
	if errors.As(err, &batch) && errors.As(batch.Items[1], &refusal) {
		fmt.Println("batch:", batch.Items[0], refusal.Code, refusal.Status)
	}

	limited, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err = client.Wait(limited, ids[0])
	network, isNetwork := err.(net.Error)
	fmt.Println("timeout:", errors.Is(err, context.DeadlineExceeded), os.IsTimeout(err), isNetwork && network.Timeout())
	client.WaitMany(limited, ids[:1], nil)(func(_ *troika.Task, err error) bool {
		fmt.Println("timeout of many:", err == context.DeadlineExceeded)
		return false
	})

	stopping, stop := context.WithCancel(ctx)
	time.AfterFunc(200*time.Millisecond, stop)
	_, err = client.Wait(stopping, ids[0])
	fmt.Println("shutdown:", err == context.Canceled)

	_, err = client.Upload(ctx, "missing.bin")
	fmt.Println("missing file:", os.IsNotExist(err))
}
