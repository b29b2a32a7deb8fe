// Runs the operations defined in ../driver.ts using the Go client. With the argument serve, it acts as a
// prover.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/big"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"time"

	"program/troika"
)

// request shadows the fields of troika.Request that an operation encodes differently.
type request struct {
	troika.Request
	Input        string            `json:"input"`
	Files        map[string]string `json:"files"`
	MaxRuntimeMs int64             `json:"max_runtime_ms"`
	DelayMs      int64             `json:"delay_ms"`
	Deadline     time.Time         `json:"deadline"`
}

func (given request) native() troika.Request {
	native := given.Request
	if given.Input != "" {
		native.Input = json.RawMessage(given.Input)
	}
	native.Files = map[string]troika.File{}
	for name, path := range given.Files {
		native.Files[name] = troika.File{Path: path}
	}
	native.MaxRuntime = time.Duration(given.MaxRuntimeMs) * time.Millisecond
	native.Delay, native.Deadline = time.Duration(given.DelayMs)*time.Millisecond, given.Deadline
	return native
}

type filter struct {
	Status, Circuit, Tag, Name, File *string
	WorkerID                         *string    `json:"worker_id"`
	CreatedBefore                    *time.Time `json:"created_before"`
	CreatedAfter                     *time.Time `json:"created_after"`
	Limit                            int
}

func (given filter) native() troika.Filter {
	var statuses []string
	if given.Status != nil {
		statuses = strings.Split(*given.Status, ",")
	}
	return troika.Filter{
		Status:        statuses,
		Circuit:       given.Circuit,
		WorkerID:      given.WorkerID,
		Tag:           given.Tag,
		Name:          given.Name,
		File:          given.File,
		CreatedBefore: given.CreatedBefore,
		CreatedAfter:  given.CreatedAfter,
		PageSize:      given.Limit,
	}
}

type hexBytes []byte

func (content *hexBytes) UnmarshalText(digits []byte) (err error) {
	*content, err = hex.DecodeString(string(digits))
	return err
}

type operation struct {
	Filter                        filter
	IDs, Later                    []string
	Amounts                       []int
	Hex                           hexBytes
	Files                         map[string]hexBytes
	Ms                            int64
	Do, Circuit, ID, Method, Path string
	Request                       request
	Requests                      []request
	TimeoutMs                     int64  `json:"timeout_ms"`
	CancelOn                      string `json:"cancel_on"`
	File                          troika.File
	Body                          any
}

func answer(value any, err error) map[string]any {
	var refusal *troika.Error
	var failed *troika.TaskError
	var fields []troika.FieldError
	code, errorCode, retryable := "local", "", false
	switch {
	case err == nil:
		return map[string]any{"value": value}
	case errors.As(err, &refusal):
		code, retryable, fields = refusal.Code, refusal.Retryable, refusal.Fields
	case errors.As(err, &failed):
		code, errorCode = failed.Task.Status, failed.Task.ErrorCode
	case errors.Is(err, context.DeadlineExceeded):
		code = "timeout"
	case errors.Is(err, context.Canceled):
		code = "interrupted"
	}
	return map[string]any{"error": map[string]any{"code": code, "message": err.Error(), "retryable": retryable, "fields": fields, "error_code": errorCode}}
}

// waitMany waits for several tasks. It sends the IDs in op.Later from inside the loop, on an unbuffered
// channel.
func waitMany(ctx context.Context, client *troika.Client, op operation) (seen []any, err error) {
	var more chan string
	if len(op.Later) > 0 {
		more = make(chan string)
	}
	seen = []any{}
	for task, err := range client.WaitMany(ctx, op.IDs, more) {
		if err != nil {
			return seen, err
		}
		seen = append(seen, map[string]string{"id": task.ID, "status": task.Status})
		if len(seen) == 1 && more != nil {
			for _, id := range op.Later {
				more <- id
			}
			close(more)
		}
	}
	return seen, nil
}

func waitEach(ctx context.Context, client *troika.Client, ids []string) (statuses []string) {
	ended := make(chan string)
	for _, id := range ids {
		go func() {
			var failed *troika.TaskError
			if task, err := client.Wait(ctx, id); err == nil {
				ended <- task.Status
			} else if errors.As(err, &failed) {
				ended <- failed.Task.Status
			} else {
				ended <- err.Error()
			}
		}()
	}
	for range ids {
		statuses = append(statuses, <-ended)
	}
	return statuses
}

func asTexts(value any) any {
	switch value.(type) {
	case *big.Int:
		return fmt.Sprint(value)
	case []byte, [32]byte:
		return fmt.Sprintf("%#x", value)
	}
	list, texts := reflect.ValueOf(value), []any{}
	for index := range list.Len() {
		texts = append(texts, asTexts(list.Index(index).Interface()))
	}
	return texts
}

// canceledBy returns a context that is canceled once the file at path exists.
func canceledBy(ctx context.Context, path string) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for _, err := os.Stat(path); err != nil; _, err = os.Stat(path) {
			time.Sleep(10 * time.Millisecond)
		}
	}()
	return ctx
}

func run(ctx context.Context, client *troika.Client, op operation) (value any, err error) {
	if op.CancelOn != "" {
		ctx = canceledBy(ctx, op.CancelOn)
	}
	switch op.Do {
	case "submit":
		return client.Submit(ctx, op.Circuit, op.Request.native())
	case "reuse":
		input, ids := map[string]any{"id": op.ID}, make([]string, len(op.Amounts))
		for index, amount := range op.Amounts {
			input["amount"] = amount
			if ids[index], err = client.Submit(ctx, op.Circuit, troika.Request{Input: input}); err != nil {
				return nil, err
			}
		}
		return ids, nil
	case "batch":
		var requests []troika.Request
		for _, given := range op.Requests {
			requests = append(requests, given.native())
		}
		ids, err := client.Batch(ctx, op.Circuit, requests)
		failures := &troika.BatchError{Items: make([]error, len(ids))}
		if errors.Is(err, context.Canceled) || (err != nil && !errors.As(err, &failures)) {
			return nil, err
		}
		answers := []any{}
		for index, id := range ids {
			answers = append(answers, answer(id, failures.Items[index]))
		}
		return answers, nil
	case "wait":
		waiting, cancel := context.WithTimeout(ctx, time.Duration(op.TimeoutMs)*time.Millisecond)
		defer cancel()
		task, err := client.Wait(waiting, op.ID)
		if err != nil {
			return nil, err
		}
		return task.PublicInputs, client.Save(ctx, task, op.Path)
	case "submit_new":
		submission, err := client.SubmitDetailed(ctx, op.Circuit, op.Request.native())
		return map[string]any{"id": submission.ID, "existed": submission.Existed}, err
	case "submit_upload":
		return client.Submit(ctx, op.Circuit, troika.Request{Files: map[string]troika.File{"a": op.File}})
	case "submit_bytes":
		files := map[string][]byte{}
		for name, content := range op.Files {
			files[name] = content
		}
		return client.Submit(ctx, op.Circuit, troika.Request{FileBytes: files, Sealed: op.Request.Sealed})
	case "wait_many":
		return waitMany(ctx, client, op)
	case "wait_each":
		return waitEach(ctx, client, op.IDs), nil
	case "calldata":
		arguments, err := client.Calldata(ctx, op.ID)
		return asTexts(arguments), err
	case "list":
		ids := []string{}
		for task, failure := range client.List(ctx, op.Filter.native()) {
			if err = failure; err == nil {
				ids = append(ids, task.ID)
			}
		}
		return ids, err
	case "read":
		task, err := client.Wait(ctx, op.ID)
		if err != nil {
			return nil, err
		}
		content, err := client.Result(ctx, task)
		return hex.EncodeToString(content), err
	case "stall_after":
		troika.SetStallTime(time.Duration(op.Ms) * time.Millisecond)
		return nil, nil
	case "delete":
		return nil, client.Delete(ctx, op.ID)
	case "upload_bytes":
		return client.UploadBytes(ctx, op.Hex)
	case "cancel":
		return nil, client.Cancel(ctx, op.ID)
	case "retry":
		return nil, client.Retry(ctx, op.ID)
	case "upload":
		return client.Upload(ctx, op.Path)
	case "download":
		return nil, client.Download(ctx, op.File, op.Path)
	}
	err = client.Call(ctx, op.Method, op.Path, op.Body, &value)
	return value, err
}

type input struct {
	Do, Until string
	N         uint64
}

// stdout is captured before Serve runs, as a logger would capture it.
var stdout = os.Stdout

func prove(job troika.Job[input]) error {
	fmt.Fprintln(stdout, `{"error":"only a print"}`)
	child := exec.Command("sh", "-c", `cat; printf '{"exit":1}\nhalf a line'`)
	child.Stdin, child.Stdout = os.Stdin, os.Stdout
	if err := child.Run(); err != nil {
		return err
	}
	switch job.Input.Do {
	case "panic":
		panic("it went wrong")
	case "error":
		return errors.New("it went wrong")
	case "no-proof":
		return fmt.Errorf("%w: it went wrong", troika.ErrNoProof)
	case "machine":
		return fmt.Errorf("%w: it went wrong", troika.ErrMachine)
	case "transient":
		return fmt.Errorf("%w: it went wrong", troika.ErrTransient)
	case "copy":
		path, err := job.File("trace")
		if err != nil {
			return err
		}
		return exec.Command("cp", path, job.Output).Run()
	case "hold":
		job.Progress(0.25)
		for _, err := os.Stat(job.Input.Until); err != nil; _, err = os.Stat(job.Input.Until) {
			time.Sleep(20 * time.Millisecond)
		}
	}
	key, keyError := os.ReadFile(job.Artifacts["key"])
	files, filesError := os.ReadDir(job.Files)
	text := fmt.Appendf(nil, "%d %s %d %s %d", os.Getpid(), job.TaskID, job.Input.N, key, len(files))
	return errors.Join(keyError, filesError, os.WriteFile(job.Output, text, 0o600))
}

func main() {
	if os.Args[1] == "serve" {
		fmt.Print("loading")
		if err := troika.Serve(prove); err != nil {
			log.Fatal(err)
		}
		return
	}
	client, unusable := troika.FromEnv()
	if unusable == nil {
		client.RetryFor, unusable = time.ParseDuration(os.Args[1] + "ms")
	}
	for lines := json.NewDecoder(os.Stdin); lines.More(); {
		var op operation
		if err := lines.Decode(&op); err != nil {
			log.Fatal(err)
		}
		result := answer(nil, unusable)
		if unusable == nil {
			result = answer(run(context.Background(), client, op))
		}
		if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
			log.Fatal(err)
		}
	}
}
