//go:build go1.22

// Package troika is a client for Troika, the job queue for zero-knowledge proofs. [Client] submits tasks and fetches
// their results, and [Serve] makes a function a prover of the pool.
//
// The package is this one file, under the MIT licence. Copy it into a folder named troika in your module. It needs
// Go 1.22 on Linux or macOS.
package troika

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Version is the version of Troika that this file belongs to.
const Version = "0.5.0"

const (
	answerTime            = 10 * time.Second // The router answers within five seconds, plus the time of a long poll.
	longPollTime          = 25 * time.Second
	slowRouteTime         = 50 * time.Second
	checkTime             = 2 * time.Minute // One step of a file's check reads from the store for about a minute.
	probeInterval         = 2 * time.Second
	probeTime             = 3 * time.Second
	forever               = 100 * 365 * 24 * time.Hour
	slowestBytesPerSecond = 10_000
	partsAtOnce           = 4
	rangeBytes            = 8 << 20
	batchItemsMax         = 500
	batchBytesMax         = 5_000_000
)

var (
	tokenPattern     = regexp.MustCompile(`^[!-~]+$`)
	extensionPattern = regexp.MustCompile(`^\.[A-Za-z0-9_-]{1,16}$`)
)

// Error is a refusal of the cluster, or the lack of a definite answer.
type Error struct {
	// Code is a code of the API, "unreachable" if no address has answered, or "unexpected-answer" for an answer that is
	// not Troika's.
	Code    string `json:"code"`
	Message string `json:"detail"`
	// Status is the HTTP status, or 0.
	Status int `json:"status"`
	// Retryable says that the same call may succeed later. The request may have had its effect, and it is safe to
	// submit again.
	Retryable bool   `json:"retryable"`
	RequestID string `json:"request_id"`

	retryAfter time.Duration
}

func (e *Error) Error() string { return "troika: " + e.Code + ": " + e.Message }

func (e *Error) isRefusal() bool {
	return !e.Retryable && e.Code != "unreachable" && e.Code != "unexpected-answer"
}

// TaskError says that a task has failed, was cancelled or has expired.
type TaskError struct{ Task *Task }

func (e *TaskError) Error() string {
	return fmt.Sprintf("troika: %s: task %s: %s", e.Task.Status, e.Task.ID, cmp.Or(e.Task.Error, "it has no result"))
}

// BatchError has the error of each item of a batch, and nil for those that were accepted.
type BatchError struct{ Items []error }

func (e *BatchError) Error() string {
	failed := e.Unwrap()
	return fmt.Sprintf("%v (item %d; %d of %d items were not accepted)",
		failed[0], slices.Index(e.Items, failed[0]), len(failed), len(e.Items))
}

// Unwrap returns the errors of the items that were not accepted.
func (e *BatchError) Unwrap() []error {
	return slices.DeleteFunc(slices.Clone(e.Items), func(err error) bool { return err == nil })
}

// Request is a task to submit. A field with its zero value has the cluster's default.
type Request struct {
	// Input becomes a JSON object. A *big.Int, json.Number or json.RawMessage keeps all its digits.
	Input any `json:"input"`
	// Files are the task's files, by name.
	Files map[string]File `json:"files,omitempty"`
	// After has the ids of the parents. The prover gets each result as a file of that name.
	After map[string]string `json:"after,omitempty"`
	// Expect has values that the proof must state.
	Expect any `json:"expect,omitempty"`
	// Sealed has the whole input. Input then has only public signals.
	Sealed      *Sealed  `json:"sealed,omitempty"`
	Name        string   `json:"name,omitempty"`
	Priority    int      `json:"priority,omitempty"`
	MaxAttempts int      `json:"max_attempts,omitempty"`
	Tags        []string `json:"tags,omitempty"`
	// Requires has labels that the worker must have.
	Requires map[string]string `json:"requires,omitempty"`
	// MaxRuntime ends an attempt that proves for longer.
	MaxRuntime time.Duration `json:"-"`
	// Delay is how long the task waits before a worker may take it.
	Delay time.Duration `json:"-"`
	// Deadline is when the task expires.
	Deadline time.Time `json:"-"`
}

// Sealed is an envelope that you have encrypted with age, in its armored form.
type Sealed struct {
	Recipient string `json:"recipient"`
	Envelope  string `json:"envelope"`
}

// File has a Path to upload, the ID of a file in the cluster, or a URL with SHA256 and Bytes.
type File struct {
	Path   string `json:"-"`
	ID     string `json:"file_id,omitempty"`
	URL    string `json:"url,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
	Bytes  int64  `json:"bytes"`
	// Extension ends the file's path for a prover, like ".json". By default it is that of Path.
	Extension string `json:"extension,omitempty"`
}

// Task has the main fields of a task. [Client.Call] reads the others.
type Task struct {
	ID       string  `json:"task_id"`
	Circuit  string  `json:"circuit"`
	Status   string  `json:"status,omitempty"`
	Progress float64 `json:"progress,omitempty"`
	// Error says why the task or its last attempt has failed.
	Error string `json:"error,omitempty"`
	// Proof is the proof, or a [File].
	Proof json.RawMessage `json:"proof,omitempty"`
	// PublicInputs are the public signals, as decimal numbers.
	PublicInputs []string `json:"public_inputs"`
	// PublicValues are the output of a zkVM's program, in hexadecimal.
	PublicValues string `json:"public_values,omitempty"`
	// Verified is set if the result is a file, and says whether the cluster has verified that. It verifies all others.
	Verified *bool `json:"verified,omitempty"`
}

// Config describes a cluster.
type Config struct {
	// URLs are its addresses. A request goes to the one that has answered last.
	URLs  []string
	Token string
	// TokenFile replaces Token. It is read for each request.
	TokenFile string
	// CAFile has certificate authorities in PEM format, which are trusted beside those of the system.
	CAFile string
}

// Client is safe for concurrent use. Its warnings go to the default logger of log/slog.
type Client struct {
	// RetryFor is how long a request is repeated after its first failure, a minute by default. Set it before the first call.
	RetryFor time.Duration

	urls      []string
	tokenFile string
	token     atomic.Value
	preferred atomic.Int32
	http      *http.Client
}

// FromEnv reads TROIKA_URL, TROIKA_TOKEN_FILE or else TROIKA_TOKEN, and NODE_EXTRA_CA_CERTS, as the command line does.
func FromEnv() (*Client, error) {
	return New(Config{
		URLs:      strings.Split(cmp.Or(os.Getenv("TROIKA_URL"), "http://localhost:8080"), ","),
		Token:     os.Getenv("TROIKA_TOKEN"),
		TokenFile: os.Getenv("TROIKA_TOKEN_FILE"),
		CAFile:    os.Getenv("NODE_EXTRA_CA_CERTS"),
	})
}

// New checks the configuration. It sends no request.
func New(config Config) (*Client, error) {
	c := &Client{RetryFor: time.Minute, tokenFile: config.TokenFile}
	token := strings.TrimSpace(config.Token)
	if c.tokenFile != "" {
		// The path is not shown, because it may be the token itself.
		if token = readToken(c.tokenFile); token == "" {
			return nil, errors.New("troika: TROIKA_TOKEN_FILE must name a readable file with one token and nothing else")
		}
	} else if token != "" && !tokenPattern.MatchString(token) {
		return nil, errors.New("troika: the token has a character that HTTP does not allow")
	}
	c.token.Store(token)
	for _, address := range config.URLs {
		if address = strings.TrimRight(strings.TrimSpace(address), "/"); address == "" {
			continue
		}
		parsed, err := url.Parse(address)
		if err != nil || parsed.Host == "" || (parsed.Scheme != "http" && parsed.Scheme != "https") {
			return nil, fmt.Errorf("troika: the address %q must begin with http:// or https://", address)
		}
		if host := parsed.Hostname(); token != "" && parsed.Scheme == "http" && host != "localhost" && !net.ParseIP(host).IsLoopback() {
			slog.Warn("troika: the token is sent without encryption; use an https address", "url", address)
		}
		c.urls = append(c.urls, address)
	}
	if len(c.urls) == 0 {
		return nil, errors.New("troika: there is no address")
	}
	// This is HTTP/1.1, so a probe has a connection of its own.
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute}
	if config.CAFile != "" {
		authorities, err := x509.SystemCertPool()
		if err != nil {
			authorities = x509.NewCertPool()
		}
		if text, _ := os.ReadFile(config.CAFile); !authorities.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("troika: %s must be a file with certificates in PEM format", config.CAFile)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: authorities}
	}
	// A redirect could take the token to another host.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	c.http = &http.Client{Transport: transport, CheckRedirect: stay}
	return c, nil
}

// Submit uploads the task's files, submits it, and returns its id. If a task with the same content exists, that one is
// returned.
func (c *Client) Submit(ctx context.Context, circuit string, request Request) (string, error) {
	items, err := c.prepare(ctx, "", []Request{request})
	if err != nil {
		return "", err
	}
	var task Task
	path := "/api/v1/tasks/" + url.PathEscape(circuit) + "/strict"
	if err = c.send(ctx, call{method: "POST", path: path, body: items[0].body}, c.RetryFor, &task); err != nil {
		c.release(ctx, items[0].held, err)
	}
	return task.ID, err
}

// Batch submits any number of tasks, and returns their ids in the same order. If the error is a [*BatchError], the
// items that were not accepted have an empty id, and the others are tasks now.
func (c *Client) Batch(ctx context.Context, circuit string, requests []Request) ([]string, error) {
	items, err := c.prepare(ctx, circuit, requests)
	if err != nil {
		return nil, err
	}
	left, pauses := items, backoff{retryFor: c.RetryFor}
	for len(left) > 0 {
		count, size := 1, len(left[0].body)
		for ; count < min(len(left), batchItemsMax) && size+len(left[count].body) <= batchBytesMax; count++ {
			size += len(left[count].body)
		}
		again, err := c.submitChunk(ctx, left[:count])
		if len(again) < count {
			pauses = backoff{retryFor: c.RetryFor}
		}
		left = append(again, left[count:]...)
		if err == nil && len(again) > 0 {
			err = pauses.pause(ctx, again[0].err.(*Error))
		}
		if err != nil {
			for _, item := range left {
				item.err = err
			}
			break
		}
	}
	ids, failures := make([]string, len(items)), &BatchError{Items: make([]error, len(items))}
	answers := true
	for index, item := range items {
		ids[index], failures.Items[index] = item.id, item.err
		if item.err != nil && answers {
			answers = c.release(ctx, item.held, item.err)
		}
	}
	if len(failures.Unwrap()) > 0 {
		return ids, failures
	}
	return ids, nil
}

// Get returns a task as it is now.
func (c *Client) Get(ctx context.Context, id string) (*Task, error) {
	var task Task
	if err := c.send(ctx, call{method: "GET", path: taskPath(id)}, c.RetryFor, &task); err != nil {
		return nil, err
	}
	return &task, nil
}

// Wait returns the completed task. It waits through outages until ctx ends, which does not end the task. The error is
// a [*TaskError] if the task has ended without a result.
func (c *Client) Wait(ctx context.Context, id string) (*Task, error) {
	poll := call{method: "GET", path: fmt.Sprint(taskPath(id), "?wait=", longPollTime.Seconds()), wait: longPollTime}
	for {
		var task Task
		if err := c.send(ctx, poll, forever, &task); err != nil {
			return nil, err
		}
		switch task.Status {
		case "completed":
			return &task, nil
		case "failed", "cancelled", "expired":
			return nil, &TaskError{&task}
		}
	}
}

// Cancel ends a task, and stops its prover.
func (c *Client) Cancel(ctx context.Context, id string) error {
	return c.send(ctx, call{method: "POST", path: taskPath(id) + "/cancel"}, c.RetryFor, nil)
}

// Retry queues a task again that has failed, was cancelled or has expired.
func (c *Client) Retry(ctx context.Context, id string) error {
	return c.send(ctx, call{method: "POST", path: taskPath(id) + "/retry"}, c.RetryFor, nil)
}

// Save writes a result that is a file to path, after a check of its hash. Any other result becomes JSON with the proof
// and what it states.
func (c *Client) Save(ctx context.Context, task *Task, path string) error {
	var file File
	switch {
	case task.Status != "completed":
		return &Error{Code: "proof-not-found", Message: fmt.Sprintf("task %s is %s", task.ID, task.Status)}
	case json.Unmarshal(task.Proof, &file) == nil && file.ID != "":
		return c.Download(ctx, file, path)
	case task.Verified != nil:
		return &Error{Code: "not-owner", Message: "only the task's owner and operators may read its result"}
	}
	result := Task{ID: task.ID, Circuit: task.Circuit, Proof: task.Proof, PublicInputs: task.PublicInputs, PublicValues: task.PublicValues}
	return replace(path, func(target io.Writer) error { return json.NewEncoder(target).Encode(result) })
}

// Call calls any route, with the same repeats as the other methods. It sends body as JSON unless that is nil, and
// decodes the answer into result unless that is nil. A *[]byte gets the answer as it is, and a number in an interface
// becomes a json.Number.
func (c *Client) Call(ctx context.Context, method, path string, body, result any) (err error) {
	request := call{method: strings.ToUpper(method), path: path, wait: slowRouteTime}
	if _, err := url.ParseRequestURI(path); err != nil || !strings.HasPrefix(path, "/") {
		return errors.New("troika: the path must begin with a slash, and be percent-encoded")
	}
	if body != nil {
		if request.body, err = json.Marshal(body); err != nil {
			return err
		}
	}
	return c.send(ctx, request, c.RetryFor, result)
}

// Upload sends the parts of a file that the cluster lacks. The cluster holds the file for a day, or until it is named.
// Submit and Batch do this by themselves.
func (c *Client) Upload(ctx context.Context, path string) (File, error) {
	file, err := describe(path)
	if err != nil {
		return File{}, err
	}
	return c.upload(ctx, path, file)
}

// Download saves a file that has ID, SHA256 and Bytes. The path appears only once the hash is right.
func (c *Client) Download(ctx context.Context, file File, path string) error {
	return replace(path, func(target io.Writer) error {
		hash := sha256.New()
		for offset := int64(0); offset < file.Bytes; offset += rangeBytes {
			var chunk []byte
			get := call{method: "GET", path: filePath(file.ID), offset: offset, length: min(rangeBytes, file.Bytes-offset)}
			if err := c.send(ctx, get, c.RetryFor, &chunk); err != nil {
				return err
			}
			if _, err := io.MultiWriter(hash, target).Write(chunk); err != nil {
				return err
			}
		}
		if hex.EncodeToString(hash.Sum(nil)) != file.SHA256 {
			return &Error{Code: "hash-mismatch", Message: "the downloaded bytes of file " + file.ID + " do not have its SHA-256"}
		}
		return nil
	})
}

func taskPath(id string) string { return "/api/v1/tasks/" + url.PathEscape(id) }
func filePath(id string) string { return "/api/v1/files/" + url.PathEscape(id) }

// submission is a request whose files are uploaded, and then its outcome.
type submission struct {
	body []byte
	held []string
	id   string
	err  error
}

// prepare uploads the files. Each task needs a hold of its own on each of them.
func (c *Client) prepare(ctx context.Context, circuit string, requests []Request) ([]*submission, error) {
	var items []*submission
	var held []string
	described := map[string]File{}
	for _, request := range requests {
		item := &submission{}
		err := c.uploadFiles(ctx, &request, item, described)
		if err == nil {
			item.body, err = encode(circuit, request)
		}
		if items, held = append(items, item), append(held, item.held...); err != nil {
			c.release(ctx, held, err)
			return nil, err
		}
	}
	return items, nil
}

func (c *Client) uploadFiles(ctx context.Context, request *Request, item *submission, described map[string]File) (err error) {
	files, uploaded := map[string]File{}, map[string]File{}
	for name, given := range request.Files {
		if files[name] = given; given.Path == "" {
			continue
		}
		if described[given.Path].SHA256 == "" {
			if described[given.Path], err = describe(given.Path); err != nil {
				return err
			}
		}
		file, known := uploaded[described[given.Path].SHA256]
		if !known {
			if file, err = c.upload(ctx, given.Path, described[given.Path]); err != nil {
				return err
			}
			uploaded[file.SHA256], item.held = file, append(item.held, file.ID)
		}
		// The extension of a sealed file is in the envelope.
		if extension := filepath.Ext(given.Path); request.Sealed == nil && extensionPattern.MatchString(extension) {
			file.Extension = extension
		}
		file.Extension = cmp.Or(given.Extension, file.Extension)
		files[name] = file
	}
	request.Files = files
	return nil
}

func encode(circuit string, request Request) ([]byte, error) {
	if request.Input == nil {
		request.Input = struct{}{}
	}
	fields := struct {
		Request
		Circuit    string `json:"circuit,omitempty"`
		MaxRuntime int64  `json:"max_runtime_ms,omitempty"`
		Delay      int64  `json:"delay_ms,omitempty"`
		Deadline   string `json:"deadline,omitempty"`
	}{Request: request, Circuit: circuit, Delay: request.Delay.Milliseconds()}
	// A time without its unit, such as 60, must not mean that there is no limit.
	if fields.MaxRuntime = request.MaxRuntime.Milliseconds(); fields.MaxRuntime == 0 && request.MaxRuntime != 0 {
		return nil, errors.New("troika: MaxRuntime must be at least a millisecond")
	}
	if !request.Deadline.IsZero() {
		fields.Deadline = request.Deadline.UTC().Format(time.RFC3339Nano)
	}
	return json.Marshal(fields)
}

// submitChunk notes the outcome in each item, and returns those without a definite one. An error is an outage.
func (c *Client) submitChunk(ctx context.Context, items []*submission) (again []*submission, err error) {
	bodies := make([][]byte, len(items))
	for index, item := range items {
		bodies[index] = item.body
	}
	var answer struct {
		Items []struct {
			TaskID  string `json:"task_id"`
			Problem *Error `json:"problem"`
		}
	}
	body := fmt.Appendf(nil, `{"items":[%s]}`, bytes.Join(bodies, []byte(",")))
	err = c.send(ctx, call{method: "POST", path: "/api/v1/tasks/batch/strict", body: body, wait: slowRouteTime}, c.RetryFor, &answer)
	if failure, _ := err.(*Error); err != nil && (failure == nil || failure.Retryable) {
		return slices.Clone(items), err
	}
	for index, item := range items {
		if item.err = err; err != nil {
			continue
		}
		item.id = answer.Items[index].TaskID
		if problem := answer.Items[index].Problem; problem != nil {
			if item.err = problem; problem.Retryable {
				again = append(again, item)
			}
		}
	}
	return again, nil
}

func describe(path string) (File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return File{}, fmt.Errorf("troika: %s is not a regular file", path)
	}
	source, err := os.Open(path)
	if err != nil {
		return File{}, err
	}
	defer source.Close()
	hash := sha256.New()
	size, err := io.Copy(hash, source)
	return File{SHA256: hex.EncodeToString(hash.Sum(nil)), Bytes: size}, err
}

func (c *Client) upload(ctx context.Context, path string, file File) (File, error) {
	var state struct {
		ID        string `json:"file_id"`
		PartBytes int64  `json:"part_bytes"`
		Missing   []int64
		Complete  bool
	}
	body := fmt.Appendf(nil, `{"sha256":%q,"bytes":%d}`, file.SHA256, file.Bytes)
	if err := c.send(ctx, call{method: "POST", path: "/api/v1/files", body: body}, c.RetryFor, &state); err != nil {
		return File{}, err
	}
	file.ID = state.ID
	err := c.sendParts(ctx, path, file, state.PartBytes, state.Missing)
	// Another upload of the same bytes was faster.
	if failure, _ := err.(*Error); failure != nil && failure.Code == "file-complete" {
		err = nil
	}
	for err == nil && !state.Complete {
		err = c.send(ctx, call{method: "POST", path: filePath(file.ID) + "/complete", wait: checkTime}, c.RetryFor, &state)
	}
	if err != nil {
		c.release(ctx, []string{file.ID}, err)
		return File{}, err
	}
	return file, nil
}

func (c *Client) sendParts(ctx context.Context, path string, file File, partBytes int64, missing []int64) error {
	source, err := os.Open(path)
	if err != nil {
		return err
	}
	defer source.Close()
	send := func(part int64, retryFor time.Duration) error {
		body := make([]byte, min(partBytes, file.Bytes-part*partBytes))
		if _, err := source.ReadAt(body, part*partBytes); err != nil {
			return fmt.Errorf("troika: reading %s: %w", path, err)
		}
		return c.send(ctx, call{method: "PUT", path: fmt.Sprint(filePath(file.ID), "/parts/", part), body: body}, retryFor, nil)
	}
	for start := 0; start < len(missing); start += partsAtOnce {
		parts := missing[start:min(start+partsAtOnce, len(missing))]
		sent := make([]bool, len(parts))
		var group sync.WaitGroup
		for index, part := range parts {
			group.Add(1)
			go func() {
				defer group.Done()
				sent[index] = send(part, 0) == nil
			}()
		}
		group.Wait()
		// A part is repeated alone, because a slow link may be the reason.
		for index, part := range parts {
			if !sent[index] {
				if err := send(part, c.RetryFor); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// release ends holds that no task will take over, so that they keep no secret. The bytes stay a while for the next try.
// It returns false if the cluster does not answer. The holds then end by themselves.
func (c *Client) release(ctx context.Context, ids []string, cause error) bool {
	keep, retryFor := 10*time.Minute, c.RetryFor
	if failure, _ := cause.(*Error); ctx.Err() != nil || (failure != nil && !failure.isRefusal()) {
		keep, retryFor = 24*time.Hour, 0
	}
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
	}
	body := fmt.Appendf(nil, `{"keep_ms":%d}`, keep.Milliseconds())
	for _, id := range ids {
		err := c.send(ctx, call{method: "POST", path: filePath(id) + "/release", body: body}, retryFor, nil)
		if failure, _ := err.(*Error); err != nil && (failure == nil || !failure.isRefusal()) {
			return false
		}
	}
	return true
}

// replace makes path appear only when write has succeeded. Only its owner may read it.
func replace(path string, write func(io.Writer) error) error {
	partial, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.part")
	if err != nil {
		return err
	}
	defer os.Remove(partial.Name())
	defer partial.Close()
	if err := write(partial); err != nil {
		return err
	}
	if err := partial.Sync(); err != nil {
		return err
	}
	return os.Rename(partial.Name(), path)
}

type call struct {
	method, path string
	body         []byte
	// wait is how much longer than others the route may take.
	wait time.Duration
	// offset and length ask for these bytes of a file.
	offset, length int64
	key            string
}

// send repeats a request at each address in turn, until there is a definite answer.
func (c *Client) send(ctx context.Context, request call, retryFor time.Duration, result any) error {
	if request.method == "POST" {
		var key [16]byte
		if _, err := rand.Read(key[:]); err != nil {
			return err
		}
		request.key = hex.EncodeToString(key[:])
	}
	pauses := backoff{retryFor: retryFor}
	for {
		var shown *Error
		first := int(c.preferred.Load())
		for step := range c.urls {
			index := (first + step) % len(c.urls)
			body, failure := c.attempt(ctx, c.urls[index], request)
			switch {
			case failure == nil:
				c.preferred.Store(int32(index))
				return decode(body, result)
			case ctx.Err() != nil:
				return ctx.Err()
			case failure.isRefusal():
				c.preferred.Store(int32(index))
				return failure
			case shown == nil || !shown.Retryable || (failure.Retryable && shown.Code == "unreachable") || failure.retryAfter > shown.retryAfter:
				shown = failure
			}
			// All addresses have the same rate limit.
			if failure.Code == "rate-limited" {
				break
			}
		}
		if err := pauses.pause(ctx, shown); err != nil {
			return err
		}
	}
}

func decode(body []byte, result any) error {
	if raw, wantsBytes := result.(*[]byte); wantsBytes {
		*raw = body
		return nil
	}
	var common struct{ Warnings []string }
	if json.Unmarshal(body, &common) == nil {
		for _, warning := range common.Warnings {
			slog.Warn("troika: " + warning)
		}
	}
	if result == nil || len(body) == 0 {
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	return decoder.Decode(result)
}

func (c *Client) attempt(ctx context.Context, address string, request call) ([]byte, *Error) {
	transfer := time.Duration((int64(len(request.body))+request.length)/slowestBytesPerSecond) * time.Second
	ctx, cancel := context.WithTimeoutCause(ctx, answerTime+request.wait+transfer, errors.New("the time is over"))
	defer cancel()
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	if len(c.urls) > 1 {
		go c.watch(ctx, address, abandon)
	}
	response, body, err := c.exchange(ctx, address, request)
	if untrusted := new(tls.CertificateVerificationError); errors.As(err, &untrusted) {
		message := fmt.Sprintf("%s is not trusted (%v): set NODE_EXTRA_CA_CERTS to the file of its authority", address, untrusted.Err)
		return nil, &Error{Code: "unreachable", Message: message}
	}
	if err != nil {
		message := fmt.Sprintf("%s does not answer: %v", address, cmp.Or(context.Cause(ctx), errors.Unwrap(err), err))
		return nil, &Error{Code: "unreachable", Message: message, Retryable: true}
	}
	status := response.StatusCode
	// A login page of a proxy can have the status 200.
	if status < 300 && !strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") {
		if request.length > 0 && int64(len(body)) != request.length {
			return nil, &Error{Code: "unexpected-answer", Message: address + " does not pass the header Range on", Status: status}
		}
		return body, nil
	}
	failure := &Error{}
	if json.Unmarshal(body, failure) != nil || failure.Code == "" || failure.Message == "" {
		// Some proxies answer 404 while they have no host.
		passes := status >= 500 || slices.Contains([]int{404, 408, 429, 499}, status)
		message := fmt.Sprintf("%s answered %d: %.200q", address, status, body)
		failure = &Error{Code: "unexpected-answer", Message: message, Status: status, Retryable: passes}
	}
	// Other errors ask for a second too, but an election takes less.
	if slices.Contains([]string{"overloaded", "rate-limited", "unexpected-answer"}, failure.Code) {
		seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
		failure.retryAfter = time.Duration(min(max(seconds, 0), 3600)) * time.Second
	}
	return nil, failure
}

func (c *Client) exchange(ctx context.Context, address string, request call) (*http.Response, []byte, error) {
	sent, err := http.NewRequestWithContext(ctx, request.method, address+request.path, bytes.NewReader(request.body))
	if err != nil {
		return nil, nil, err
	}
	sent.Header.Set("User-Agent", "troika-go")
	sent.Header.Set("Content-Type", "application/json")
	if strings.Contains(request.path, "/parts/") {
		sent.Header.Set("Content-Type", "application/octet-stream")
	}
	if token := c.currentToken(); token != "" {
		sent.Header.Set("Authorization", "Bearer "+token)
	}
	if request.key != "" {
		sent.Header.Set("Idempotency-Key", request.key)
	}
	if request.length > 0 {
		sent.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", request.offset, request.offset+request.length-1))
	}
	response, err := c.http.Do(sent)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	var source io.Reader = response.Body
	// A proxy that ignores the range must not fill the memory.
	if request.length > 0 && response.StatusCode < 300 {
		source = io.LimitReader(source, request.length+1)
	}
	body := bytes.NewBuffer(make([]byte, 0, request.length+bytes.MinRead))
	_, err = body.ReadFrom(source)
	return response, body.Bytes(), err
}

// watch asks a host whether it lives, because a slow answer looks like silence. If no host answers, the own link is the
// likelier cause.
func (c *Client) watch(ctx context.Context, address string, abandon context.CancelCauseFunc) {
	lives := func(address string) bool {
		ctx, cancel := context.WithTimeout(ctx, probeTime)
		defer cancel()
		_, _, err := c.exchange(ctx, address, call{method: "GET", path: "/livez"})
		return err == nil
	}
	for sleep(ctx, probeInterval) == nil {
		if !lives(address) && slices.ContainsFunc(c.urls, func(other string) bool { return other != address && lives(other) }) {
			abandon(errors.New("it is silent"))
		}
	}
}

// currentToken keeps the last token while the file is missing or empty, as during a replacement.
func (c *Client) currentToken() string {
	// A second read of a pipe would block.
	if info, err := os.Stat(c.tokenFile); err == nil && info.Mode().IsRegular() {
		if token := readToken(c.tokenFile); token != "" {
			c.token.Store(token)
		}
	}
	return c.token.Load().(string)
}

func readToken(path string) string {
	text, _ := os.ReadFile(path)
	// Editors on Windows add a byte order mark, and PowerShell writes UTF-16.
	text = bytes.TrimSpace(slices.DeleteFunc(text, func(b byte) bool { return strings.IndexByte("\x00\xef\xbb\xbf\xfe\xff", b) >= 0 }))
	return string(tokenPattern.Find(text))
}

// backoff pauses between repeats. Its time counts from the first failure, because an upload can fail after any time.
type backoff struct {
	retryFor, last time.Duration
	until          time.Time
}

// pause returns an error if the request is not to be repeated.
func (b *backoff) pause(ctx context.Context, failure *Error) error {
	if b.until.IsZero() {
		b.until = time.Now().Add(b.retryFor)
	}
	left := time.Until(b.until)
	if !failure.Retryable || left <= failure.retryAfter {
		return failure
	}
	if b.last == 0 {
		slog.Warn(failure.Error() + "; trying again")
	}
	b.last = min(max(2*b.last, 100*time.Millisecond), 2*time.Second)
	pause := max(b.last, failure.retryAfter)
	return sleep(ctx, min(left, pause+mathrand.N(pause/4)))
}

func sleep(ctx context.Context, duration time.Duration) error {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A prover returns or wraps one of these errors to say whose fault a failure is. Any other error spends one of the
// task's attempts.
var (
	// ErrNoProof fails the task at once, because no machine can prove its input.
	ErrNoProof = errors.New("the input has no proof")
	// ErrMachine spends no attempt, and the pool starts the program anew.
	ErrMachine = errors.New("this machine cannot prove the task")
	// ErrTransient spends no attempt, because the cause will pass.
	ErrTransient = errors.New("the failure will pass")
)

// OtherProgramError says that the prover has another program than the job's ProgramVkey names. The task spends no
// attempt, and the pool pauses the circuit.
type OtherProgramError struct{ OwnKey, CircuitKey string }

func (e *OtherProgramError) Error() string {
	return "this prover's program has the key " + e.OwnKey + ", but the circuit's program_vkey is " + e.CircuitKey
}

// Unwrap returns [ErrTransient].
func (e *OtherProgramError) Unwrap() error { return ErrTransient }

// Job is one attempt at a task. The pool deletes the task's files when the attempt has ended.
type Job[Input any] struct {
	// Input is the task's input. One that does not fit the type has no proof. A number in an interface is a json.Number.
	Input  Input  `json:"-"`
	TaskID string `json:"task_id"`
	// InputPath is the file with the input. If that was given by its URL, it is only here.
	InputPath string `json:"input"`
	// Files is the folder with the task's files and its parents' results, by name.
	Files string `json:"files"`
	// Artifacts has the paths of the circuit's files, by name.
	Artifacts map[string]string `json:"artifacts"`
	// Output is where to write the result of an external circuit, as a file or a folder.
	Output string `json:"output"`
	// Proof is where to write a proof that the cluster verifies. For a zkVM, the file has the whole result as a JSON object.
	Proof string `json:"proof"`
	// Public is where to write the public signals of that proof.
	Public string `json:"public"`
	// ProgramVkey is the key of the zkVM program that the circuit is registered with, as "0x…". It is empty for other
	// circuits, and under a pool before 0.6.0.
	ProgramVkey string `json:"program_vkey"`
	// Expect is the task's condition on the public values of a zkVM, or nil if the pool names none.
	Expect *Expect `json:"expect"`
}

// Expect is a condition on the public values of a zkVM. One field is set, as "0x…". The cluster refuses a proof that
// misses the condition, so a prover can check it first and save the proof.
type Expect struct {
	// SHA256 is the hash of the public values.
	SHA256 string `json:"sha256"`
	// Prefix is what the public values begin with.
	Prefix string `json:"prefix"`
}

// JobForTest makes a job for a unit test of a prover, with all its paths in directory. Write the task's files into
// Files, and add the circuit's files to Artifacts.
func JobForTest[Input any](directory string, input Input) (Job[Input], error) {
	job := Job[Input]{
		Input:     input,
		TaskID:    "test",
		InputPath: filepath.Join(directory, "input.json"),
		Files:     filepath.Join(directory, "files"),
		Artifacts: map[string]string{},
		Output:    filepath.Join(directory, "output"),
		Proof:     filepath.Join(directory, "proof.json"),
		Public:    filepath.Join(directory, "public.json"),
	}
	text, err := json.Marshal(&input)
	if err != nil {
		return job, err
	}
	return job, cmp.Or(os.MkdirAll(job.Files, 0o700), os.WriteFile(job.InputPath, text, 0o600))
}

// File returns the path of a file of the task, or of the result of its parent with this name. If the task lacks it, the
// error wraps [ErrNoProof].
func (job Job[Input]) File(name string) (string, error) {
	path := filepath.Join(job.Files, name)
	_, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("%w: the task has no file %s", ErrNoProof, name)
	}
	return path, err
}

// Progress shows clients how far the proof is, from 0 to 1.
func (job Job[Input]) Progress(share float64) {
	// The first line break ends an unfinished line, such as that of a progress bar.
	fmt.Fprintf(os.Stderr, "\nprogress %.3f\n", min(max(share, 0), 1))
}

// Serve calls prove for each task, until the pool closes stdin. The entry in the provers file must have "job": "{job}".
//
// The function writes its result to the paths of the [Job]. An error or a panic fails only its attempt. Clients can read
// the message, so keep secrets out of it. The working directory is restored after each job.
//
// If the function runs a program, set the command's Stderr to os.Stderr, and return or wrap its [exec.ExitError]. The
// pool then judges the failure as if it had run that program itself, except that only [ErrNoProof] fails a task at once.
//
// From this call on, all that the process prints to stdout goes to stderr, and its stdin is empty. Before the call,
// print no JSON object to stdout: the pool would take it for an answer.
func Serve[Input any](prove func(Job[Input]) error) error {
	empty, err := os.Open(os.DevNull)
	if err != nil {
		return err
	}
	defer empty.Close()
	jobs, inError := divert(syscall.Stdin, int(empty.Fd()))
	answers, outError := divert(syscall.Stdout, syscall.Stderr)
	if err := cmp.Or(inError, outError); err != nil {
		return fmt.Errorf("troika: taking over stdin and stdout: %w", err)
	}
	home, _ := os.Getwd()
	for lines := json.NewDecoder(jobs); ; {
		var job Job[Input]
		if err := lines.Decode(&job); err == io.EOF {
			return nil
		} else if err != nil || job.InputPath == "" {
			return errors.New(`troika: the entry in the provers file must have "job": "{job}"`)
		}
		if job.Expect != nil && *job.Expect == (Expect{}) {
			job.Expect = nil // A later pool may know further conditions.
		}
		answer := []byte("{}")
		if failure := runJob(prove, job); failure != nil {
			answer = failedAnswer(failure)
		}
		// The pool deletes the task's folder. If the first directory is gone too, the answer still holds.
		_ = os.Chdir(home)
		// The first line break ends what the program may have printed before this call.
		if _, err := fmt.Fprintf(answers, "\n%s\n", answer); err != nil {
			return err
		}
	}
}

func runJob[Input any](prove func(Job[Input]) error, job Job[Input]) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			debug.PrintStack()
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	if filepath.Ext(job.InputPath) == ".json" {
		text, err := os.ReadFile(job.InputPath)
		if err != nil {
			return err
		}
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		// The decoder's own message can quote a secret value.
		if err, mismatch := decoder.Decode(&job.Input), new(json.UnmarshalTypeError); errors.As(err, &mismatch) {
			return fmt.Errorf("%w: its field %q does not fit the type %s", ErrNoProof, mismatch.Field, mismatch.Type)
		} else if err != nil {
			return fmt.Errorf("%w: it does not fit the type %T", ErrNoProof, job.Input)
		}
	}
	return prove(job)
}

func failedAnswer(failure error) []byte {
	if child := new(exec.ExitError); errors.As(failure, &child) && len(child.Stderr) > 0 {
		// Cmd.Output keeps the child's stderr, in which the pool looks for a fault of the machine.
		fmt.Fprintf(os.Stderr, "\n%s\n", child.Stderr)
	}
	const endBytes = 4_000 // The pool limits the length of an answer.
	message := failure.Error()
	if len(message) > 2*endBytes {
		message = strings.ToValidUTF8(message[:endBytes]+" … "+message[len(message)-endBytes:], "")
	}
	fields := map[string]any{"error": message, "exit": exitCode(failure)}
	if other := new(OtherProgramError); errors.As(failure, &other) {
		fields["program_vkey"] = other.OwnKey
	}
	answer, _ := json.Marshal(fields)
	return answer
}

// exitCode is negative for a signal.
func exitCode(err error) int {
	var child *exec.ExitError
	switch {
	case errors.Is(err, ErrNoProof):
		return 65
	case errors.Is(err, ErrMachine):
		return 71
	case errors.Is(err, ErrTransient):
		return 75
	case errors.As(err, &child) && child.ProcessState != nil:
		if status, ok := child.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			return -int(status.Signal())
		}
		// Another program may mean something else by 65, which would fail the task for good.
		if child.ExitCode() != 65 {
			return child.ExitCode()
		}
	}
	return 1
}

// divert points a standard stream at target, also for C libraries, child processes and loggers that have kept
// os.Stdout. It returns what the stream was before.
func divert(stream, target int) (*os.File, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	before, err := syscall.Dup(stream)
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(before)
	// Neither Dup2 nor Dup3 exists on all platforms. Dup takes the lowest free number, which is the one just closed.
	syscall.Close(stream)
	if taken, err := syscall.Dup(target); taken != stream {
		return nil, cmp.Or(err, errors.New("another goroutine has opened a file at the same moment"))
	}
	return os.NewFile(uintptr(before), "pool"), nil
}
