//go:build go1.22

// Package troika is a client for Troika, the job queue for zero-knowledge proofs. [Client] submits tasks and fetches
// their results, and [Serve] makes a function a prover of the pool.
//
// The package is this one file, under the MIT licence. Copy it into a folder named troika in your module, or point a
// replace directive at a clone. It needs Go 1.22 on Linux or macOS.
package troika

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unicode"
)

// Version is the version of Troika that this file belongs to.
const Version = "0.9.0"

const (
	answerTime            = 10 * time.Second // The router answers within five seconds, plus the time of a long poll.
	connectTime           = 6 * time.Second  // The addresses of one name share this time.
	longPollTime          = 25 * time.Second
	slowRouteTime         = 50 * time.Second
	checkTime             = 2 * time.Minute // One step of a file's check reads from the store for about a minute.
	probeInterval         = 2 * time.Second
	probeTime             = 3 * time.Second
	firstPause            = 100 * time.Millisecond
	pauseMax              = 2 * time.Second
	stallTimeMax          = 15 * time.Minute
	forever               = 100 * 365 * 24 * time.Hour
	slowestBytesPerSecond = 10_000
	partsAtOnce           = 4
	rangeBytes            = 8 << 20
	batchItemsMax         = 500
	batchBytesMax         = 5_000_000
	errorBytesMax         = 1 << 20 // The largest error of Troika lists the missing parts of a file.
	linksMax              = 40      // As on Linux.
)

// A transfer without progress for this long has stalled. Only Troika's own tests change it.
var stallTime = time.Minute

var (
	tokenPattern     = regexp.MustCompile(`^[!-~]+$`)
	extensionPattern = regexp.MustCompile(`^\.[A-Za-z0-9_-]{1,16}$`)
	taskIDPattern    = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-[1-8][0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	// A path with such a segment leads to another route.
	emptySegmentPattern = regexp.MustCompile(`/\.{0,2}(/|\?|$)`)
	hashPattern         = regexp.MustCompile(`[0-9a-f]{64}`)
	titlePattern        = regexp.MustCompile(`(?is)<title[^>]*>\s*([^<\s][^<]*)</title`)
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
	// Fields has each invalid field of the request. Message names only the first one.
	Fields []FieldError `json:"errors,omitempty"`
	// Body is the cluster's whole answer. Some codes have more fields there, such as "tasks" of "file-in-use".
	Body json.RawMessage `json:"-"`

	retryAfter time.Duration
}

// FieldError is an invalid field of a request.
type FieldError struct {
	// Pointer says where the field is in the body, like "/input/block".
	Pointer string `json:"pointer"`
	Detail  string `json:"detail"`
}

// parseProblem returns nil unless the text has a code and a message.
func parseProblem(text []byte) *Error {
	problem := &Error{Body: text}
	if json.Unmarshal(text, problem) != nil || problem.Code == "" || problem.Message == "" {
		return nil
	}
	return problem
}

func hasCode(err error, codes ...string) bool {
	var failure *Error
	return errors.As(err, &failure) && slices.Contains(codes, failure.Code)
}

func (e *Error) Error() string { return "troika: " + e.Code + ": " + e.Message }

func (e *Error) isRefusal() bool {
	return !e.Retryable && e.Code != "unreachable" && e.Code != "unexpected-answer"
}

// TaskError says that a task has failed, was cancelled or has expired.
type TaskError struct{ Task *Task }

func (e *TaskError) Error() string {
	return fmt.Sprintf("troika: %s: task %s: %s", e.Task.Status, e.Task.ID, cmp.Or(e.Task.Error, "it finished without a result"))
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
	// Input becomes a JSON object. A big.Int, json.Number or json.RawMessage keeps all its digits. An input is refused
	// if encoding/json would drop one of its big numbers, as in a struct's field of the type map[string]big.Int.
	Input any `json:"input"`
	// Files are the task's files, by name.
	Files map[string]File `json:"files,omitempty"`
	// FileBytes are files from memory, by name. They never touch this machine's disk. An entry of the same name in Files
	// can give one its Extension.
	FileBytes map[string][]byte `json:"-"`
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

// Submission is a task that the cluster has accepted.
type Submission struct {
	ID string
	// Existed says that a task with the same content existed already. ID is then that task's.
	Existed bool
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
	// Name is the name that the task's first submission gave it.
	Name string   `json:"name,omitempty"`
	Tags []string `json:"tags,omitempty"`
	// CreatedAt is the time of the submission (RFC 3339).
	CreatedAt string `json:"created_at,omitempty"`
}

func (task *Task) hasEnded() bool {
	return slices.Contains([]string{"completed", "failed", "cancelled", "expired", "not-found"}, task.Status)
}

// Filter selects the tasks that meet all its conditions. A field with its zero value is no condition.
type Filter struct {
	// Status has statuses, such as "failed", of which a task needs one.
	Status  []string
	Circuit string
	// WorkerID is a worker that has or had a lease for the task.
	WorkerID string
	Tag      string
	// Name is the task's exact name. It is a pointer so that an empty name is refused, and does not select all tasks.
	// A sealed task has no name, and a duplicate keeps the first one.
	Name          *string
	CreatedBefore time.Time
	CreatedAfter  time.Time
	// PageSize is the most tasks on one page. It does not limit the whole list.
	PageSize int
	// Cursor continues a list at the NextCursor of an earlier page.
	Cursor string
}

// Page is one page of a list.
type Page struct {
	// Tasks are its tasks, newest first. There can be none although more pages follow.
	Tasks []*Task `json:"items"`
	// NextCursor is empty on the last page.
	NextCursor string `json:"next_cursor"`
}

// Config describes a cluster.
type Config struct {
	// URLs are its addresses. A request goes to the one that has answered last.
	URLs  []string
	Token string
	// TokenFile replaces Token. It is read for each request.
	TokenFile string
	// CAFile has certificate authorities in PEM format, which are trusted beside those of the system and of the
	// variable SSL_CERT_FILE.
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
	probes    *probes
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
	c := &Client{RetryFor: time.Minute, tokenFile: config.TokenFile, probes: &probes{latest: map[string]probe{}}}
	token := strings.TrimSpace(config.Token)
	if c.tokenFile != "" {
		// The path is not shown, because it may be the token itself.
		if token = readToken(c.tokenFile); token == "" {
			return nil, errors.New("troika: TROIKA_TOKEN_FILE must be the path of a readable file that contains only the token")
		}
	} else if token != "" && !tokenPattern.MatchString(token) {
		return nil, errors.New("troika: the token contains an invalid character, such as a line break")
	}
	c.token.Store(token)
	for _, address := range config.URLs {
		if address = strings.TrimRight(strings.TrimSpace(address), "/"); address == "" {
			continue
		}
		parsed, err := url.Parse(address)
		if err != nil || parsed.Host == "" || (parsed.Scheme != "http" && parsed.Scheme != "https") {
			return nil, fmt.Errorf("troika: the address %q must start with http:// or https://", address)
		}
		if token != "" && parsed.Scheme == "http" && !isThisMachine(parsed) {
			slog.Warn("troika: the token is sent without encryption; use an https address", "url", address)
		}
		c.urls = append(c.urls, address)
	}
	if len(c.urls) == 0 {
		return nil, errors.New("troika: no cluster address is configured")
	}
	authorities, err := loadAuthorities(config.CAFile)
	if err != nil {
		return nil, err
	}
	// This is HTTP/1.1, so a probe has a connection of its own.
	transport := &http.Transport{
		Proxy:               func(request *http.Request) (*url.URL, error) { return proxyOf(request.URL) },
		DialContext:         (&net.Dialer{Timeout: connectTime}).DialContext,
		TLSClientConfig:     &tls.Config{RootCAs: authorities},
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     time.Minute,
		// Since Go 1.23, a handshake continues after its request has ended.
		TLSHandshakeTimeout: stallTime,
	}
	// A redirect could take the token to another host.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	c.http = &http.Client{Transport: transport, CheckRedirect: stay}
	return c, nil
}

// loadAuthorities returns nil if those of the system suffice.
func loadAuthorities(caFile string) (*x509.CertPool, error) {
	certFile := os.Getenv("SSL_CERT_FILE")
	if caFile == "" && certFile == "" {
		return nil, nil
	}
	authorities, err := x509.SystemCertPool()
	if err != nil {
		authorities = x509.NewCertPool()
	}
	// On macOS, Go does not read this variable by itself.
	if text, err := os.ReadFile(certFile); err == nil {
		authorities.AppendCertsFromPEM(text)
	}
	if text, _ := os.ReadFile(caFile); caFile != "" && !authorities.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("troika: %s must be a readable PEM file of CA certificates", caFile)
	}
	return authorities, nil
}

func isThisMachine(address *url.URL) bool {
	host := strings.TrimSuffix(strings.ToLower(address.Hostname()), ".")
	ip := net.ParseIP(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || ip.IsLoopback() || ip.IsUnspecified()
}

func proxyOf(address *url.URL) (*url.URL, error) {
	if isThisMachine(address) {
		return nil, nil
	}
	return http.ProxyFromEnvironment(&http.Request{URL: address})
}

// Submit uploads the task's files, submits it, and returns its id. If a task with the same content exists, that one is
// returned.
func (c *Client) Submit(ctx context.Context, circuit string, request Request) (string, error) {
	submission, err := c.SubmitDetailed(ctx, circuit, request)
	return submission.ID, err
}

// SubmitDetailed is like [Client.Submit], and also says whether the task existed already.
func (c *Client) SubmitDetailed(ctx context.Context, circuit string, request Request) (Submission, error) {
	items, err := c.prepare(ctx, "", []Request{request})
	if err != nil {
		return Submission{}, err
	}
	var answer outcome
	post := &call{method: "POST", path: "/api/v1/tasks/" + url.PathEscape(circuit) + "/strict", body: items[0].body, accepts: isTask}
	if err = c.send(ctx, post, c.RetryFor, &answer); err != nil {
		c.release(ctx, items[0].held, err)
	}
	return answer.submission(), err
}

// Batch submits any number of tasks, and returns their ids in the same order. If the error is a [*BatchError], the
// items that were not accepted have an empty id, and the others are tasks now.
func (c *Client) Batch(ctx context.Context, circuit string, requests []Request) ([]string, error) {
	submissions, err := c.BatchDetailed(ctx, circuit, requests)
	if submissions == nil {
		return nil, err
	}
	ids := make([]string, len(submissions))
	for index, submission := range submissions {
		ids[index] = submission.ID
	}
	return ids, err
}

// BatchDetailed is like [Client.Batch], and also says of each task whether it existed already.
func (c *Client) BatchDetailed(ctx context.Context, circuit string, requests []Request) ([]Submission, error) {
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
	submissions, failures := make([]Submission, len(items)), &BatchError{Items: make([]error, len(items))}
	isReachable := true
	for index, item := range items {
		submissions[index], failures.Items[index] = item.accepted, item.err
		if item.err != nil && isReachable {
			isReachable = c.release(ctx, item.held, item.err)
		}
	}
	if len(failures.Unwrap()) > 0 {
		return submissions, failures
	}
	return submissions, nil
}

// Get returns a task as it is now.
func (c *Client) Get(ctx context.Context, id string) (*Task, error) {
	var task Task
	if err := c.send(ctx, &call{method: "GET", path: taskPath(id), accepts: isTask}, c.RetryFor, &task); err != nil {
		return nil, err
	}
	return &task, nil
}

// List returns an iterator over the tasks that match, newest first. It fetches each page when it is needed, and ends
// after an error. [Client.Get] returns a listed task with its result. With Go 1.23, range over the iterator:
//
//	for task, err := range client.List(ctx, troika.Filter{Name: &name}) {
func (c *Client) List(ctx context.Context, filter Filter) func(yield func(*Task, error) bool) {
	return func(yield func(*Task, error) bool) {
		for next := filter; ; {
			page, err := c.Page(ctx, next)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, task := range page.Tasks {
				if !yield(task, nil) {
					return
				}
			}
			if page.NextCursor == "" {
				return
			}
			next.Cursor = page.NextCursor
		}
	}
}

// Page returns one page of [Client.List], for a service that hands the cursor to its own users. It fails with the code
// "version-unknown" if the cluster is too old to filter by name.
func (c *Client) Page(ctx context.Context, filter Filter) (*Page, error) {
	var page Page
	if err := c.send(ctx, &call{method: "GET", path: "/api/v1/tasks?" + filter.query(), accepts: isPage}, c.RetryFor, &page); err != nil {
		return nil, err
	}
	// An older router ignores the name, and the caller might go on to delete the tasks of others.
	hasOtherName := func(task *Task) bool { return task.Name == "" || task.Name != *filter.Name }
	if filter.Name != nil && slices.ContainsFunc(page.Tasks, hasOtherName) {
		return nil, &Error{Code: "version-unknown", Message: "filtering tasks by name requires Troika 0.6.0 or later on the cluster"}
	}
	return &page, nil
}

func (filter Filter) query() string {
	query := url.Values{}
	for parameter, value := range map[string]string{
		"status":         strings.Join(filter.Status, ","),
		"circuit":        filter.Circuit,
		"worker_id":      filter.WorkerID,
		"tag":            filter.Tag,
		"created_before": formatTime(filter.CreatedBefore),
		"created_after":  formatTime(filter.CreatedAfter),
		"cursor":         filter.Cursor,
	} {
		if value != "" {
			query.Set(parameter, value)
		}
	}
	if filter.Name != nil {
		query.Set("name", *filter.Name)
	}
	if filter.PageSize != 0 {
		query.Set("limit", strconv.Itoa(filter.PageSize))
	}
	return query.Encode()
}

// formatTime returns "" for the zero time.
func formatTime(instant time.Time) string {
	if instant.IsZero() {
		return ""
	}
	return instant.UTC().Format(time.RFC3339Nano)
}

// Wait returns the completed task. It waits through outages until ctx is done, which doesn't cancel the task. If the
// task finishes without a result, the error is a [*TaskError]. If the deadline passes first, the error explains what
// the task is waiting for, and wraps [context.DeadlineExceeded].
func (c *Client) Wait(ctx context.Context, id string) (*Task, error) {
	wait, state := longPollTime, ""
	if deadline, ok := ctx.Deadline(); ok {
		// At least one response must arrive before the deadline, so that the error can give a reason.
		wait = max(0, min(wait, time.Until(deadline)/2)).Truncate(time.Millisecond)
	}
	for ; ; wait = longPollTime {
		var polled struct {
			Task
			Waiting struct{ Reason string }
		}
		err := c.send(ctx, pollCall(id, wait), forever, &polled)
		switch {
		case errors.Is(err, context.DeadlineExceeded) && state != "":
			return nil, fmt.Errorf("troika: task %s is still %s: %w", id, state, err)
		case err != nil:
			return nil, err
		case polled.Status == "completed":
			return &polled.Task, nil
		case polled.hasEnded():
			return nil, &TaskError{&polled.Task}
		}
		if state = polled.Status; polled.Waiting.Reason != "" {
			state += " (" + strings.TrimSuffix(polled.Waiting.Reason, ".") + ")"
		}
	}
}

// WaitMany returns an iterator that yields each task once, as it ends. It waits for any number of tasks on four
// connections, also through outages. With Go 1.23, range over the iterator:
//
//	for task, err := range client.WaitMany(ctx, ids, nil) {
//
// A task's Status is "completed", "failed", "cancelled", "expired", or "not-found" if no task has the id. Ids are
// yielded in lower case.
//
// While the loop runs, it takes further ids from more, which may be nil. An id that is awaited already is ignored, and
// one that was yielded can be sent again. The loop ends when more is closed and all tasks are yielded. It also ends with
// the error of ctx, or with one that a retry would not mend, such as a wrong token. Leaving it ends no task.
func (c *Client) WaitMany(ctx context.Context, ids []string, more <-chan string) func(yield func(*Task, error) bool) {
	return func(yield func(*Task, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		w := &waits{client: c, more: more, awaited: map[string]*awaited{}, finished: make(chan *poll, longPollsMax+1)}
		for _, id := range ids {
			w.add(id)
		}
		for len(w.awaited) > 0 || w.more != nil {
			if len(w.ended) > 0 {
				if !w.yieldNext(yield) {
					return
				}
			} else if err := w.step(ctx); err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// Cancel ends a task, and stops its prover.
func (c *Client) Cancel(ctx context.Context, id string) error {
	return c.send(ctx, &call{method: "POST", path: taskPath(id) + "/cancel", accepts: isTask}, c.RetryFor, nil)
}

// Retry queues a task again that has failed, was cancelled or has expired.
func (c *Client) Retry(ctx context.Context, id string) error {
	return c.send(ctx, &call{method: "POST", path: taskPath(id) + "/retry", accepts: isTask}, c.RetryFor, nil)
}

// Delete removes a task that has ended, with its input and its result. Cancel an open task first.
func (c *Client) Delete(ctx context.Context, id string) error {
	request := &call{method: "DELETE", path: taskPath(id), accepts: isNoContent}
	err := c.send(ctx, request, c.RetryFor, nil)
	// An earlier attempt has deleted the task, and its answer was lost.
	if hasCode(err, "task-not-found") && request.hadUnknownOutcome {
		return nil
	}
	return err
}

// Save writes a result that is a file to path, as [Client.Download] does. Any other result becomes JSON with the task's
// id, the proof and what it states. snarkjs needs Proof and PublicInputs as two files instead.
func (c *Client) Save(ctx context.Context, task *Task, path string) error {
	return save(path, func(target io.Writer) error { return c.writeResult(ctx, task, target) })
}

// Result returns the bytes that [Client.Save] would write. They never touch this machine's disk.
func (c *Client) Result(ctx context.Context, task *Task) ([]byte, error) {
	return collect(func(target io.Writer) error { return c.writeResult(ctx, task, target) })
}

func (c *Client) writeResult(ctx context.Context, task *Task, target io.Writer) (err error) {
	if task.Status != "completed" {
		return &Error{Code: "proof-not-found", Message: fmt.Sprintf("task %s is %s", task.ID, task.Status)}
	}
	// A task from a list has no proof.
	if len(task.Proof) == 0 {
		if task, err = c.Get(ctx, task.ID); err != nil {
			return err
		}
	}
	var file File
	switch {
	case json.Unmarshal(task.Proof, &file) == nil && file.ID != "":
		return c.download(ctx, file, target)
	case task.Verified != nil:
		return &Error{Code: "not-owner", Message: "only the task's owner and operators may read its result"}
	}
	result := Task{ID: task.ID, Circuit: task.Circuit, Proof: task.Proof, PublicInputs: task.PublicInputs, PublicValues: task.PublicValues}
	return json.NewEncoder(target).Encode(result)
}

// Calldata returns the arguments of the verifier contract for a completed task, as go-ethereum takes them. The circuit
// needs a key on BN254. The last argument is the N public signals, as [N]*big.Int. The proof comes before it:
//
//	Groth16                          [2]*big.Int, [2][2]*big.Int, [2]*big.Int
//	PLONK                            [24]*big.Int
//	FFLONK                           [24][32]byte
//	gnark's PLONK, or commitments    []byte
func (c *Client) Calldata(ctx context.Context, id string) ([]any, error) {
	isCalldata := func(a *answer) bool { return parseCalldata(string(a.body)) != nil }
	got, err := c.answerTo(ctx, &call{method: "GET", path: taskPath(id) + "/proof?file=calldata", accepts: isCalldata}, c.RetryFor)
	if err != nil {
		return nil, err
	}
	return parseCalldata(string(got.body)), nil
}

const wordList = `\[(?:0x[0-9a-f]{64},?)*\]`

// The proof is Groth16's three points, one list, or gnark's bytes. The public signals follow, for PLONK without a comma.
var calldataPattern = regexp.MustCompile(fmt.Sprintf(`^(%[1]s,\[%[1]s,%[1]s\],%[1]s|%[1]s|0x(?:[0-9a-f]{64})+),?(%[1]s)$`, wordList))

// parseCalldata reads the text of snarkjs, which is not JSON. It returns nil for any other text.
func parseCalldata(text string) []any {
	parts := calldataPattern.FindStringSubmatch(strings.NewReplacer(`"`, "", " ", "").Replace(text))
	if parts == nil {
		return nil
	}
	words, numbers := parseWords(parts[1])
	_, signals := parseWords(parts[2])
	switch {
	case strings.HasPrefix(parts[1], "0x"):
		proof, _ := hex.DecodeString(parts[1][2:])
		return []any{proof, arrayOf(signals)}
	// Only FFLONK's text has no quotes.
	case strings.HasPrefix(text, "[0x"):
		return []any{arrayOf(words), arrayOf(signals)}
	case len(numbers) == 8:
		type pair = [2]*big.Int
		return []any{pair(numbers), [2]pair{pair(numbers[2:]), pair(numbers[4:])}, pair(numbers[6:]), arrayOf(signals)}
	}
	return []any{arrayOf(numbers), arrayOf(signals)}
}

// parseWords returns each run of 64 hexadecimal digits, both as bytes and as a number.
func parseWords(text string) (words [][32]byte, numbers []*big.Int) {
	for _, digits := range hashPattern.FindAllString(text, -1) {
		word, _ := hex.DecodeString(digits)
		words, numbers = append(words, [32]byte(word)), append(numbers, new(big.Int).SetBytes(word))
	}
	return words, numbers
}

// arrayOf returns an array, because the bindings of abigen take no slice for a list of a fixed length.
func arrayOf[Element any](elements []Element) any {
	array := reflect.New(reflect.ArrayOf(len(elements), reflect.TypeFor[Element]())).Elem()
	reflect.Copy(array, reflect.ValueOf(elements))
	return array.Interface()
}

// Call calls any route, with the same repeats as the other methods. It sends body as JSON unless that is nil, and
// decodes the answer into result unless that is nil. A *[]byte gets the answer as it is, and a number in an interface
// becomes a json.Number.
func (c *Client) Call(ctx context.Context, method, path string, body, result any) (err error) {
	request := &call{method: strings.ToUpper(method), path: path, wait: slowRouteTime, accepts: isAnyAnswer, hasUsersPath: true}
	if _, err := url.ParseRequestURI(path); err != nil || !strings.HasPrefix(path, "/") {
		return errors.New("troika: the path must start with a slash and be percent-encoded")
	}
	if body != nil {
		if request.body, err = marshalExactly("the body", body); err != nil {
			return err
		}
	}
	return c.send(ctx, request, c.RetryFor, result)
}

// Upload sends the parts of a file that the cluster lacks. The cluster holds the file for a day, or until it is named.
// Submit and Batch do this by themselves.
func (c *Client) Upload(ctx context.Context, path string) (File, error) {
	return c.describeAndUpload(ctx, source{path: path})
}

// UploadBytes is like [Client.Upload], for bytes in memory.
func (c *Client) UploadBytes(ctx context.Context, content []byte) (File, error) {
	return c.describeAndUpload(ctx, source{content: content, isInMemory: true})
}

// Download saves a file of the cluster, of which the ID is enough. The path changes only once the hash is right.
//
// Only you can read a new file, and an existing one keeps its mode. A symbolic link stays, and its target is replaced.
// A pipe or a device gets the bytes from a temporary file.
func (c *Client) Download(ctx context.Context, file File, path string) error {
	return save(path, func(target io.Writer) error { return c.download(ctx, file, target) })
}

// DownloadBytes reads a file of the cluster into memory, and checks its hash.
func (c *Client) DownloadBytes(ctx context.Context, file File) ([]byte, error) {
	return collect(func(target io.Writer) error { return c.download(ctx, file, target) })
}

func taskPath(id string) string { return "/api/v1/tasks/" + url.PathEscape(id) }
func filePath(id string) string { return "/api/v1/files/" + url.PathEscape(id) }

const (
	idsPerPollMax = 5_000
	longPollsMax  = 3
	// One more connection takes turns with the tasks that the long polls do not cover.
	shortPollTime = time.Second
	// The pause before a poll lets more ids arrive. It grows with their number, which limits the traffic to 800 kB/s.
	gatherTime      = 20 * time.Millisecond
	gatherTimePerID = 50 * time.Microsecond
	// An older cluster is asked about one task at a time. After this time, it may have been upgraded.
	fallbackTime = time.Minute
)

// waits is the state of one WaitMany. Each poll names its tasks, so a lost answer makes it miss none.
type waits struct {
	client *Client
	// more is nil once it is closed.
	more <-chan string
	// awaited has the ids that are yet to be yielded.
	awaited map[string]*awaited
	// uncovered has the open tasks that are in no long poll, in the order of their turns.
	uncovered                           []string
	ended                               []*Task
	finished                            chan *poll
	pollsStarted, longPolls, shortPolls int
	// nextPoll fires when the pause before a poll is over. It is nil if no poll is due.
	nextPoll      <-chan time.Time
	fallbackUntil time.Time
}

type awaited struct {
	// A poll before firstPoll can report an end from before the task was retried and added again, so it does not count.
	firstPoll int
	hasEnded  bool
}

type poll struct {
	number     int
	ids        []string
	wait       time.Duration
	isFallback bool
	// tasks and err are its outcome.
	tasks []*Task
	err   error
}

func (w *waits) add(id string) {
	if id = strings.ToLower(id); w.awaited[id] != nil {
		return
	}
	// The cluster would refuse the whole poll for one malformed id.
	isMalformed := !taskIDPattern.MatchString(id)
	w.awaited[id] = &awaited{firstPoll: w.pollsStarted, hasEnded: isMalformed}
	if isMalformed {
		w.ended = append(w.ended, notFound(id))
	} else {
		w.uncovered = append(w.uncovered, id)
	}
}

func (w *waits) receive(id string, isOpen bool) {
	if isOpen {
		w.add(id)
	} else {
		w.more = nil
	}
}

// yieldNext starts no poll, so that results do not pile up while the caller is busy. It does receive ids meanwhile,
// because the body of the loop may send one itself.
func (w *waits) yieldNext(yield func(*Task, error) bool) bool {
	task := w.ended[0]
	w.ended[0] = nil
	w.ended = w.ended[1:]
	delete(w.awaited, task.ID)
	if w.more == nil {
		return yield(task, nil)
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case id, isOpen := <-w.more:
				w.receive(id, isOpen)
			case <-stop:
				return
			}
		}
	}()
	defer func() {
		close(stop)
		<-stopped
	}()
	return yield(task, nil)
}

// step waits for one event, and handles it.
func (w *waits) step(ctx context.Context) error {
	if len(w.uncovered) == 0 {
		w.nextPoll = nil
	} else if w.nextPoll == nil && (w.longPolls < longPollsMax || w.shortPolls == 0) {
		w.nextPoll = time.After(gatherTime + gatherTimePerID*time.Duration(min(len(w.uncovered), idsPerPollMax)))
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case id, isOpen := <-w.more:
		w.receive(id, isOpen)
	case <-w.nextPoll:
		w.startPoll(ctx)
	case finished := <-w.finished:
		return w.finishPoll(finished)
	}
	return nil
}

func (w *waits) startPoll(ctx context.Context) {
	next := &poll{number: w.pollsStarted, wait: longPollTime, isFallback: time.Now().Before(w.fallbackUntil)}
	count := min(len(w.uncovered), idsPerPollMax)
	if next.isFallback {
		count = 1
	}
	next.ids, w.uncovered = slices.Clone(w.uncovered[:count]), w.uncovered[count:]
	if w.longPolls < longPollsMax {
		w.longPolls++
	} else {
		// The ids stay uncovered, so that the next long poll takes them over and the short polls can stop.
		w.uncovered = append(w.uncovered, next.ids...)
		next.wait = shortPollTime
		w.shortPolls++
	}
	w.pollsStarted++
	w.nextPoll = nil
	go func() {
		next.tasks, next.err = w.client.pollMany(ctx, next)
		w.finished <- next
	}()
}

func (w *waits) finishPoll(finished *poll) error {
	if !finished.isFallback && hasCode(finished.err, "not-found", "version-unknown") {
		w.fallbackUntil = time.Now().Add(fallbackTime)
	} else if finished.err != nil {
		return finished.err
	}
	isOpen := func(id string) bool { return w.awaited[id] != nil && !w.awaited[id].hasEnded }
	concerns := func(id string) bool { return isOpen(id) && w.awaited[id].firstPoll <= finished.number }
	for _, task := range finished.tasks {
		if task.hasEnded() && concerns(task.ID) {
			w.awaited[task.ID].hasEnded = true
			w.ended = append(w.ended, task)
		}
	}
	w.uncovered = slices.DeleteFunc(w.uncovered, func(id string) bool { return !isOpen(id) })
	if finished.wait == shortPollTime {
		w.shortPolls--
		return nil
	}
	w.longPolls--
	for _, id := range finished.ids {
		if concerns(id) {
			w.uncovered = append(w.uncovered, id)
		}
	}
	return nil
}

func (c *Client) pollMany(ctx context.Context, request *poll) ([]*Task, error) {
	if request.isFallback {
		task, err := c.pollOne(ctx, request.ids[0], request.wait)
		if hasCode(err, "task-not-found") {
			return []*Task{notFound(request.ids[0])}, nil
		}
		return []*Task{task}, err
	}
	body, err := json.Marshal(map[string]any{"task_ids": request.ids, "wait": request.wait.Seconds()})
	if err != nil {
		return nil, err
	}
	var answer struct {
		Ended    []*Task
		NotFound []string `json:"not_found"`
	}
	post := &call{method: "POST", path: "/api/v1/tasks/batch/wait", body: body, wait: request.wait, accepts: isEndedTasks, fallbackCode: "version-unknown"}
	err = c.send(ctx, post, forever, &answer)
	for _, id := range answer.NotFound {
		answer.Ended = append(answer.Ended, notFound(id))
	}
	return answer.Ended, err
}

// pollOne returns the task when it has ended, or after wait.
func (c *Client) pollOne(ctx context.Context, id string, wait time.Duration) (*Task, error) {
	var task Task
	return &task, c.send(ctx, pollCall(id, wait), forever, &task)
}

func pollCall(id string, wait time.Duration) *call {
	return &call{method: "GET", path: fmt.Sprint(taskPath(id), "?wait=", wait.Seconds()), wait: wait, accepts: isTask}
}

func notFound(id string) *Task { return &Task{ID: id, Status: "not-found"} }

// prepared is a request whose files are uploaded, and then its outcome.
type prepared struct {
	body     []byte
	held     []string
	accepted Submission
	err      error
}

// outcome is the cluster's answer to a submission, or to an item of a batch.
type outcome struct {
	TaskID  string `json:"task_id"`
	Status  string
	Problem json.RawMessage
}

func (o outcome) submission() Submission {
	return Submission{ID: o.TaskID, Existed: o.Status == "cached"}
}

// prepare uploads the files. Each task needs a hold of its own on each of them.
func (c *Client) prepare(ctx context.Context, circuit string, requests []Request) ([]*prepared, error) {
	var items []*prepared
	var held []string
	described := map[string]File{}
	for _, request := range requests {
		item := &prepared{}
		err := c.uploadFiles(ctx, &request, item, described)
		if err == nil {
			item.body, err = encode(circuit, request)
		}
		items, held = append(items, item), append(held, item.held...)
		if err != nil {
			c.release(ctx, held, err)
			return nil, err
		}
	}
	return items, nil
}

// uploadFiles replaces the request's paths and bytes with files of the cluster. described caches the hashes of paths.
func (c *Client) uploadFiles(ctx context.Context, request *Request, item *prepared, described map[string]File) (err error) {
	files, sources := map[string]File{}, map[string]source{}
	for name, given := range request.Files {
		files[name] = given
		if given.Path != "" {
			sources[name] = source{path: given.Path}
		}
	}
	for name, content := range request.FileBytes {
		if given := files[name]; given != (File{Extension: given.Extension}) {
			return fmt.Errorf("troika: the file %q is in both Files and FileBytes", name)
		}
		sources[name] = source{content: content, isInMemory: true}
	}
	uploaded := map[string]File{}
	for name, from := range sources {
		content, isDescribed := described[from.path]
		if from.isInMemory || !isDescribed {
			if content, err = from.describe(); err != nil {
				return err
			}
			described[from.path] = content
		}
		file, isUploaded := uploaded[content.SHA256]
		if !isUploaded {
			if file, err = c.upload(ctx, from, content); err != nil {
				return err
			}
			uploaded[file.SHA256], item.held = file, append(item.held, file.ID)
		}
		// The extension of a sealed file is in the envelope.
		if extension := filepath.Ext(from.path); request.Sealed == nil && extensionPattern.MatchString(extension) {
			file.Extension = extension
		}
		file.Extension = cmp.Or(files[name].Extension, file.Extension)
		files[name] = file
	}
	request.Files = files
	return nil
}

func encode(circuit string, request Request) (body []byte, err error) {
	if request.Input == nil {
		request.Input = struct{}{}
	}
	if request.Input, err = marshalExactly("Input", request.Input); err != nil {
		return nil, err
	}
	if request.Expect != nil {
		if request.Expect, err = marshalExactly("Expect", request.Expect); err != nil {
			return nil, err
		}
	}
	fields := struct {
		Request
		Circuit    string `json:"circuit,omitempty"`
		MaxRuntime int64  `json:"max_runtime_ms,omitempty"`
		Delay      int64  `json:"delay_ms,omitempty"`
		Deadline   string `json:"deadline,omitempty"`
	}{Request: request, Circuit: circuit, Delay: request.Delay.Milliseconds(), Deadline: formatTime(request.Deadline)}
	// A time without its unit, such as 60, must not mean that there is no limit.
	if fields.MaxRuntime = request.MaxRuntime.Milliseconds(); fields.MaxRuntime == 0 && request.MaxRuntime != 0 {
		return nil, errors.New("troika: MaxRuntime must be at least a millisecond")
	}
	return json.Marshal(fields)
}

// marshalExactly is json.Marshal, except that it drops no number. The methods of big.Int need a pointer, so encoding/json
// writes {} for one that is not addressable. Different inputs would then become one task.
func marshalExactly(name string, value any) (json.RawMessage, error) {
	// This comes first because it also refuses cycles.
	text, err := json.Marshal(value)
	if err != nil || droppedType(reflect.ValueOf(value)) == nil {
		return text, err
	}
	value = addressableCopy(reflect.ValueOf(&value).Elem()).Interface()
	if dropped := droppedType(reflect.ValueOf(value)); dropped != nil {
		return nil, fmt.Errorf("troika: %s has a %s that encoding/json would drop; use a *big.Int, a json.Number or a string there", name, dropped)
	}
	return json.Marshal(value)
}

// droppedType returns the type of a value whose content encoding/json would omit, or nil.
func droppedType(value reflect.Value) reflect.Type {
	switch {
	case !value.IsValid():
		return nil
	case hidesFieldsBehindNumber(value):
		return value.Type()
	case marshalsItself(value):
		return nil
	}
	switch value.Kind() {
	case reflect.Pointer, reflect.Interface:
		return droppedType(value.Elem())
	case reflect.Map:
		for entries := value.MapRange(); entries.Next(); {
			if dropped := droppedType(entries.Value()); dropped != nil {
				return dropped
			}
		}
	case reflect.Struct, reflect.Slice, reflect.Array:
		if value.Kind() == reflect.Struct && needsMarshaler(value.Type()) {
			return value.Type()
		}
		for _, member := range membersOf(value) {
			if dropped := droppedType(member); dropped != nil {
				return dropped
			}
		}
	}
	return nil
}

// addressableCopy returns a pointer to a deep copy, in which all is addressable but the values of maps with a fixed type.
func addressableCopy(value reflect.Value) reflect.Value {
	pointer := reflect.New(value.Type())
	pointer.Elem().Set(value)
	makeAddressable(pointer.Elem())
	return pointer
}

// makeAddressable replaces what value refers to with copies, so the caller's data stays as it is.
func makeAddressable(value reflect.Value) {
	kind := value.Kind()
	switch {
	case droppedType(value) == nil:
	case kind == reflect.Struct || kind == reflect.Array:
		for _, member := range membersOf(value) {
			makeAddressable(member)
		}
	case !value.CanSet():
	case kind == reflect.Pointer:
		value.Set(addressableCopy(value.Elem()))
	case kind == reflect.Slice:
		value.Set(reflect.AppendSlice(reflect.Zero(value.Type()), value))
		for _, member := range membersOf(value) {
			makeAddressable(member)
		}
	case kind == reflect.Map:
		value.Set(copyMap(value, value.Type()))
	case value.Elem().Kind() == reflect.Map && value.Type().NumMethod() == 0:
		// An empty interface can hold a map of another type, whose values can be pointers.
		value.Set(copyMap(value.Elem(), reflect.MapOf(value.Elem().Type().Key(), reflect.TypeFor[any]())))
	default:
		if pointer := addressableCopy(value.Elem()); pointer.Type().AssignableTo(value.Type()) {
			value.Set(pointer)
		} else {
			value.Set(pointer.Elem())
		}
	}
}

func copyMap(from reflect.Value, mapType reflect.Type) reflect.Value {
	to := reflect.MakeMap(mapType)
	for entries := from.MapRange(); entries.Next(); {
		entry := reflect.New(mapType.Elem()).Elem()
		entry.Set(entries.Value())
		makeAddressable(entry)
		to.SetMapIndex(entries.Key(), entry)
	}
	return to
}

// membersOf returns the elements of a slice or an array, or the fields of a struct that encoding/json writes.
func membersOf(value reflect.Value) (members []reflect.Value) {
	if value.Kind() == reflect.Struct {
		for index := range value.NumField() {
			if field := value.Type().Field(index); (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-" {
				members = append(members, value.Field(index))
			}
		}
	} else if value.Type().Elem().Kind() != reflect.Uint8 {
		for index := range value.Len() {
			members = append(members, value.Index(index))
		}
	}
	return members
}

// hidesFieldsBehindNumber says whether a struct embeds a big.Int, whose promoted marshaler omits the other fields.
func hidesFieldsBehindNumber(value reflect.Value) bool {
	if value.Kind() != reflect.Struct || !value.CanAddr() || !value.CanInterface() {
		return false
	}
	field, _ := value.Type().FieldByName("Int")
	if !field.Anonymous || field.Type != reflect.TypeFor[big.Int]() || len(membersOf(value)) == 1 {
		return false
	}
	text, _ := json.Marshal(value.Addr().Interface())
	return new(big.Int).UnmarshalText(text) == nil
}

func marshalsItself(value reflect.Value) bool {
	return isMarshaler(value.Type()) || (value.CanAddr() && isMarshaler(reflect.PointerTo(value.Type())))
}

func isMarshaler(kind reflect.Type) bool {
	return kind.Implements(reflect.TypeFor[json.Marshaler]()) || kind.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// needsMarshaler says whether a struct has its content only in private fields, like big.Int. A type that is defined as
// big.Int even lacks its methods.
func needsMarshaler(kind reflect.Type) bool {
	numbers := []reflect.Type{reflect.TypeFor[big.Int](), reflect.TypeFor[big.Rat](), reflect.TypeFor[big.Float]()}
	isOpaque := !slices.ContainsFunc(reflect.VisibleFields(kind), reflect.StructField.IsExported)
	return isOpaque && (isMarshaler(reflect.PointerTo(kind)) || slices.ContainsFunc(numbers, kind.ConvertibleTo))
}

// submitChunk notes the outcome in each item, and returns those without a definite one. An error is an outage.
func (c *Client) submitChunk(ctx context.Context, items []*prepared) (again []*prepared, err error) {
	bodies := make([][]byte, len(items))
	for index, item := range items {
		bodies[index] = item.body
	}
	var answer struct{ Items []outcome }
	body := fmt.Appendf(nil, `{"items":[%s]}`, bytes.Join(bodies, []byte(",")))
	post := &call{method: "POST", path: "/api/v1/tasks/batch/strict", body: body, wait: slowRouteTime, accepts: hasOutcomes(len(items))}
	err = c.send(ctx, post, c.RetryFor, &answer)
	if failure, _ := err.(*Error); err != nil && (failure == nil || failure.Retryable) {
		return slices.Clone(items), err
	}
	for index, item := range items {
		item.err = err
		if err != nil {
			continue
		}
		item.accepted = answer.Items[index].submission()
		if problem := parseProblem(answer.Items[index].Problem); problem != nil {
			item.err = problem
			if problem.Retryable {
				again = append(again, item)
			}
		}
	}
	return again, nil
}

const fileBytesMax int64 = 64_000_000_000

// source has the bytes of an upload.
type source struct {
	path       string
	content    []byte
	isInMemory bool
}

// describe computes the hash and the size.
func (from source) describe() (File, error) {
	var reader io.Reader = bytes.NewReader(from.content)
	if !from.isInMemory {
		info, err := os.Stat(from.path)
		if err == nil && !info.Mode().IsRegular() {
			return File{}, fmt.Errorf("troika: %s is not a regular file", from.path)
		}
		// The cluster would refuse the file too, but only after minutes of hashing.
		if err == nil && info.Size() > fileBytesMax {
			message := fmt.Sprintf("the file exceeds the limit of %d bytes", fileBytesMax)
			return File{}, &Error{Code: "too-large", Message: message, Status: http.StatusRequestEntityTooLarge}
		}
		file, err := os.Open(from.path)
		if err != nil {
			return File{}, err
		}
		defer file.Close()
		reader = file
	}
	hash := sha256.New()
	size, err := io.Copy(hash, reader)
	return File{SHA256: hex.EncodeToString(hash.Sum(nil)), Bytes: size}, err
}

func (from source) read(offset, length int64) ([]byte, error) {
	if from.isInMemory {
		return from.content[offset : offset+length], nil
	}
	file, err := os.Open(from.path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	part := make([]byte, length)
	if _, err := file.ReadAt(part, offset); err != nil {
		return nil, fmt.Errorf("troika: reading %s: %w", from.path, err)
	}
	return part, nil
}

func (c *Client) describeAndUpload(ctx context.Context, from source) (File, error) {
	file, err := from.describe()
	if err != nil {
		return File{}, err
	}
	return c.upload(ctx, from, file)
}

func (c *Client) upload(ctx context.Context, from source, file File) (File, error) {
	var state struct {
		ID        string `json:"file_id"`
		PartBytes int64  `json:"part_bytes"`
		Missing   []int64
		Complete  bool
	}
	body := fmt.Appendf(nil, `{"sha256":%q,"bytes":%d}`, file.SHA256, file.Bytes)
	if err := c.send(ctx, &call{method: "POST", path: "/api/v1/files", body: body, accepts: isOpenedFile}, c.RetryFor, &state); err != nil {
		return File{}, err
	}
	file.ID = state.ID
	err := c.sendParts(ctx, from, file, state.PartBytes, state.Missing)
	// Another upload of the same bytes was faster.
	if hasCode(err, "file-complete") {
		err = nil
	}
	for err == nil && !state.Complete {
		check := &call{method: "POST", path: filePath(file.ID) + "/complete", wait: checkTime, accepts: isCheckedFile}
		err = c.send(ctx, check, c.RetryFor, &state)
	}
	if err != nil {
		c.release(ctx, []string{file.ID}, err)
		return File{}, err
	}
	return file, nil
}

func (c *Client) sendParts(ctx context.Context, from source, file File, partBytes int64, missing []int64) error {
	for start := 0; start < len(missing); start += partsAtOnce {
		var puts []*call
		for _, part := range missing[start:min(start+partsAtOnce, len(missing))] {
			offset := min(part*partBytes, file.Bytes)
			body, err := from.read(offset, min(partBytes, file.Bytes-offset))
			if err != nil {
				return err
			}
			path := fmt.Sprint(filePath(file.ID), "/parts/", part)
			puts = append(puts, &call{method: "PUT", path: path, body: body, accepts: isStoredPart})
		}
		sent := make([]bool, len(puts))
		var group sync.WaitGroup
		for index, put := range puts {
			group.Add(1)
			go func() {
				defer group.Done()
				sent[index] = c.send(ctx, put, 0, nil) == nil
			}()
		}
		group.Wait()
		// A part is repeated alone, because a slow link may be the reason.
		for index, put := range puts {
			if !sent[index] {
				if err := c.send(ctx, put, c.RetryFor, nil); err != nil {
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
		err := c.send(ctx, &call{method: "POST", path: filePath(id) + "/release", body: body, accepts: isNoContent}, retryFor, nil)
		if failure, _ := err.(*Error); err != nil && (failure == nil || !failure.isRefusal()) {
			return false
		}
	}
	return true
}

// download reads a file range by range. The cluster's first answer supplies a size or a hash that file lacks.
func (c *Client) download(ctx context.Context, file File, target io.Writer) error {
	if file.ID == "" {
		return errors.New("troika: the file has no ID, so it isn't stored in the cluster")
	}
	hash := sha256.New()
	for offset, size := int64(0), cmp.Or(max(file.Bytes, 0), rangeBytes); offset < size; {
		get := &call{method: "GET", path: filePath(file.ID), offset: offset, length: min(rangeBytes, size-offset), accepts: isFileBytes}
		got, err := c.answerTo(ctx, get, c.RetryFor)
		// An empty file has no range.
		if offset == 0 && hasCode(err, "range-not-satisfiable") {
			break
		} else if err != nil {
			return err
		}
		if _, err := io.MultiWriter(hash, target).Write(got.body); err != nil {
			return err
		}
		_, size = got.position()
		offset += int64(len(got.body))
		file.SHA256 = cmp.Or(file.SHA256, got.sha256())
	}
	if file.SHA256 != "" && !strings.EqualFold(hex.EncodeToString(hash.Sum(nil)), file.SHA256) {
		return &Error{Code: "hash-mismatch", Message: "the download of file " + file.ID + " has the wrong SHA-256"}
	}
	return nil
}

// collect returns the bytes only when write has succeeded.
func collect(write func(io.Writer) error) ([]byte, error) {
	content := bytes.NewBuffer([]byte{})
	if err := write(content); err != nil {
		return nil, err
	}
	return content.Bytes(), nil
}

// save changes path only when write has succeeded. Until then, the bytes are in a file that only its owner may read.
func save(path string, write func(io.Writer) error) error {
	old, err := os.Stat(path)
	if err == nil && old.IsDir() {
		return &os.PathError{Op: "save", Path: path, Err: syscall.EISDIR}
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	resolved := resolveLinks(path)
	canReplace := old == nil || (old.Mode().IsRegular() && standardStream(old) == nil)
	var partial *os.File
	if canReplace {
		folder, _ := filepath.Split(resolved)
		partial, err = os.CreateTemp(cmp.Or(folder, "."), ".troika-*.part")
		if old == nil && errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("troika: %w; create its directory first", &os.PathError{Op: "save", Path: path, Err: syscall.ENOENT})
		}
		canReplace = old == nil || !isNotReplaceable(err)
	}
	if !canReplace {
		partial, err = os.CreateTemp("", ".troika-*.part")
	}
	if err != nil {
		return fmt.Errorf("troika: saving %s: %w", path, err)
	}
	defer partial.Close()
	if canReplace {
		defer os.Remove(partial.Name())
	} else {
		// Without a name, the file is gone even if the process is killed while it waits for a pipe's reader.
		os.Remove(partial.Name())
	}
	if err := write(partial); err != nil {
		return err
	}
	if canReplace {
		if err := replace(resolved, old, partial); !isNotReplaceable(err) {
			return err
		}
	}
	return overwrite(path, partial)
}

// resolveLinks also follows a link whose target does not exist yet, unlike filepath.EvalSymlinks.
func resolveLinks(path string) string {
	for range linksMax {
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		// filepath.Join would resolve ".." without regard to folders that are links.
		if folder, _ := filepath.Split(path); !filepath.IsAbs(target) {
			target = folder + target
		}
		path = target
	}
	return path
}

// replace renames partial to path, with the owner and mode of the old file if there is one.
func replace(path string, old os.FileInfo, partial *os.File) error {
	if err := partial.Sync(); err != nil {
		return err
	}
	if old != nil {
		owner := old.Sys().(*syscall.Stat_t)
		if err := partial.Chown(int(owner.Uid), int(owner.Gid)); err != nil {
			return err
		}
		if err := partial.Chmod(old.Mode()); err != nil {
			return err
		}
	}
	if err := os.Rename(partial.Name(), path); err != nil {
		return err
	}
	// The caller may delete the task next, so the new name must survive a power cut. Not every file system can sync a folder.
	name, _ := filepath.Split(path)
	if folder, err := os.Open(name + "."); err == nil {
		folder.Sync()
		folder.Close()
	}
	return nil
}

// A writable file cannot be replaced if it is mounted into a container, or if it or its folder is another user's.
func isNotReplaceable(err error) bool {
	return errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EROFS)
}

// overwrite copies partial into the file, pipe or device at path.
func overwrite(path string, partial *os.File) error {
	old, err := os.Stat(path)
	if err != nil {
		return err
	}
	if _, err := partial.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if stream := standardStream(old); stream != nil {
		_, err := io.Copy(stream, partial)
		return err
	}
	target, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, partial)
	return errors.Join(err, target.Close())
}

// standardStream returns stdout or stderr if it is this file. Opening /dev/stdout fails for a socket, and would truncate a log.
func standardStream(file os.FileInfo) *os.File {
	for _, stream := range []*os.File{os.Stdout, os.Stderr} {
		if own, err := stream.Stat(); err == nil && os.SameFile(own, file) {
			return stream
		}
	}
	return nil
}

// call is a request, with what its attempts have found so far.
type call struct {
	method, path string
	body         []byte
	// accepts recognises the route's answer among those with a status of 2xx.
	accepts func(*answer) bool
	// wait is how much longer than others the route may take.
	wait time.Duration
	// offset and length ask for these bytes of a file.
	offset, length int64
	// An error with fallbackCode is not retried, because the caller has a fallback.
	fallbackCode string
	// hasUsersPath is set by Call. Other paths are built from ids and names.
	hasUsersPath bool

	key    string
	stalls int
	// hadUnknownOutcome says that an attempt has failed that may have had its effect.
	hadUnknownOutcome bool
}

func (request *call) isPart() bool { return strings.Contains(request.path, "/parts/") }

// idleLimit is how long an attempt may go without progress. The whole attempt has no limit.
func (request *call) idleLimit() time.Duration {
	switch {
	case request.isPart():
		// Socket buffers hide the last bytes of a slow upload, so the limit doubles after each stall.
		return min(stallTime<<min(request.stalls, 16), stallTimeMax)
	case request.length > 0:
		return stallTime
	}
	sendingTime := time.Duration(len(request.body)/slowestBytesPerSecond) * time.Second
	return answerTime + request.wait + min(sendingTime, stallTime)
}

// send decodes the first definite answer into result, unless that is nil.
func (c *Client) send(ctx context.Context, request *call, retryFor time.Duration, result any) error {
	got, err := c.answerTo(ctx, request, retryFor)
	if err != nil {
		return err
	}
	return decode(got.body, result)
}

// answerTo repeats a request at each address in turn, until there is a definite answer.
func (c *Client) answerTo(ctx context.Context, request *call, retryFor time.Duration) (*answer, error) {
	if !request.hasUsersPath && emptySegmentPattern.MatchString(request.path) {
		return nil, &Error{Code: "invalid-request", Message: `an ID or circuit name must not be empty, "." or ".."`}
	}
	if request.method == "POST" {
		var key [16]byte
		if _, err := rand.Read(key[:]); err != nil {
			return nil, err
		}
		request.key = hex.EncodeToString(key[:])
	}
	pauses := backoff{retryFor: retryFor}
	for {
		var shown *Error
		first := int(c.preferred.Load())
		for step := range c.urls {
			index := (first + step) % len(c.urls)
			got, failure := c.attempt(ctx, c.urls[index], request)
			switch {
			case failure == nil:
				c.preferred.Store(int32(index))
				return got, nil
			case ctx.Err() != nil:
				return nil, ctx.Err()
			case failure.isRefusal() || failure.Code == request.fallbackCode:
				c.preferred.Store(int32(index))
				return nil, failure
			case shown == nil || failure.outranks(shown):
				shown = failure
			}
			if hasCode(failure, "unreachable", "unexpected-answer", "commit-outcome-unknown") {
				request.hadUnknownOutcome = true
			}
			// All addresses have the same rate limit.
			if failure.Code == "rate-limited" {
				break
			}
		}
		if err := pauses.pause(ctx, shown); err != nil {
			return nil, err
		}
	}
}

// outranks chooses the failure of a round that decides whether and when to retry, and that the caller sees.
func (e *Error) outranks(other *Error) bool {
	switch {
	case e.Retryable != other.Retryable:
		return e.Retryable
	case e.retryAfter != other.retryAfter:
		return e.retryAfter > other.retryAfter
	}
	return other.Code == "unreachable"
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

// answer is what Troika has answered, or a proxy, a gateway or a login page in its place.
type answer struct {
	*http.Response
	body []byte
}

// has says whether the body is a JSON object with this field, of the JSON type that begins with one of these characters.
func (a *answer) has(field, firstCharacters string) bool {
	var fields map[string]json.RawMessage
	return json.Unmarshal(a.body, &fields) == nil && len(fields[field]) > 0 && strings.IndexByte(firstCharacters, fields[field][0]) >= 0
}

const (
	jsonString   = `"`
	jsonList     = "["
	jsonBoolean  = "tf"
	jsonPositive = "123456789"
)

// Gateways set X-Request-ID too, so the body decides wherever there is one.
func isTask(a *answer) bool       { return a.has("task_id", jsonString) && a.has("status", jsonString) }
func isEndedTasks(a *answer) bool { return a.has("ended", jsonList) && a.has("not_found", jsonList) }
func isStoredPart(a *answer) bool { return a.has("file_id", jsonString) }
func isCheckedFile(a *answer) bool {
	return a.has("file_id", jsonString) && a.has("complete", jsonBoolean)
}
func isFileBytes(a *answer) bool { return a.sha256() != "" }
func isNoContent(a *answer) bool { return a.StatusCode == 204 && a.Header.Get("X-Request-ID") != "" }

func isPage(a *answer) bool {
	var page struct{ Items []outcome }
	isNoTask := func(item outcome) bool { return item.TaskID == "" }
	return json.Unmarshal(a.body, &page) == nil && page.Items != nil && !slices.ContainsFunc(page.Items, isNoTask)
}

func isOpenedFile(a *answer) bool {
	return a.has("file_id", jsonString) && a.has("missing", jsonList) && a.has("part_bytes", jsonPositive)
}

func hasOutcomes(count int) func(*answer) bool {
	isNoOutcome := func(item outcome) bool { return item.TaskID == "" && parseProblem(item.Problem) == nil }
	return func(a *answer) bool {
		var batch struct{ Items []outcome }
		return json.Unmarshal(a.body, &batch) == nil && len(batch.Items) == count && !slices.ContainsFunc(batch.Items, isNoOutcome)
	}
}

// isAnyAnswer recognises the answer of a route that the user has chosen.
func isAnyAnswer(a *answer) bool {
	method := a.Request.Method
	isRead := method == "HEAD" || (method == "GET" && len(a.body) > 0)
	// Proofs, metrics and exports have no field request_id.
	isDocument := isRead && a.Header.Get("X-Request-ID") != "" && !strings.HasPrefix(a.Header.Get("Content-Type"), "text/html")
	return isDocument || isNoContent(a) || (method == "GET" && isFileBytes(a)) || a.has("request_id", jsonString)
}

// problem returns the error if it is one of Troika's.
func (a *answer) problem() *Error {
	var kind struct{ Type string }
	if a.StatusCode < 300 || json.Unmarshal(a.body, &kind) != nil || !strings.HasPrefix(kind.Type, "urn:troika:problem:") {
		return nil
	}
	return parseProblem(a.body)
}

// sha256 returns the hash of the whole file, which is its ETag.
func (a *answer) sha256() string { return hashPattern.FindString(a.Header.Get("ETag")) }

// position returns where the body begins in its file, or else -1, and the size of that file.
func (a *answer) position() (offset, size int64) {
	if a.StatusCode != 206 {
		return 0, int64(len(a.body))
	}
	if _, err := fmt.Sscanf(a.Header.Get("Content-Range"), "bytes %d-%d/%d", &offset, new(int64), &size); err != nil {
		return -1, 0
	}
	return offset, size
}

// isRange says whether the body has the bytes from the request's offset, and no others.
func (a *answer) isRange(request *call) bool {
	offset, size := a.position()
	return offset == request.offset && int64(len(a.body)) <= request.length && (len(a.body) > 0 || size == 0)
}

func (a *answer) retryAfter() time.Duration {
	seconds, _ := strconv.Atoi(a.Header.Get("Retry-After"))
	return time.Duration(min(max(seconds, 0), 3600)) * time.Second
}

// summary shows a foreign answer in one line, without characters that a terminal would interpret.
func (a *answer) summary() string {
	text := string(a.body)
	if location := a.Header.Get("Location"); location != "" && a.StatusCode/100 == 3 {
		// The query of a login page can hold a credential.
		page, _, _ := strings.Cut(location, "?")
		text = "a redirect to " + page
	} else if title := titlePattern.FindStringSubmatch(text); title != nil {
		text = title[1]
	}
	// An error page can repeat the request's headers.
	if token, hasToken := strings.CutPrefix(a.Request.Header.Get("Authorization"), "Bearer "); hasToken {
		text = strings.ReplaceAll(text, token, "[token]")
	}
	words := strings.FieldsFunc(text, func(r rune) bool { return unicode.IsControl(r) || unicode.IsSpace(r) })
	return fmt.Sprintf("%.200s", cmp.Or(strings.ToValidUTF8(strings.Join(words, " "), "?"), "an empty body"))
}

func (c *Client) attempt(ctx context.Context, address string, request *call) (*answer, *Error) {
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	limit := request.idleLimit()
	errStalled := fmt.Errorf("the connection stalled for %v", limit)
	idle := time.AfterFunc(limit, func() { abandon(errStalled) })
	defer idle.Stop()
	if len(c.urls) > 1 {
		go c.watch(ctx, address, abandon)
	}
	got, err := c.exchange(ctx, address, request, func() { idle.Reset(limit) })
	if context.Cause(ctx) == errStalled {
		request.stalls++
	}
	// A network that has lost one connection has often lost the idle ones too, and each would cost another timeout.
	if err != nil && (context.Cause(ctx) == errStalled || ctx.Err() == context.DeadlineExceeded) {
		c.http.CloseIdleConnections()
	}
	if untrusted := new(tls.CertificateVerificationError); errors.As(err, &untrusted) {
		text := fmt.Sprintf("is not trusted (%v): %s", untrusted.Err, certificateAdvice(untrusted.Err))
		return nil, &Error{Code: "unreachable", Message: describeFailure(address, text)}
	}
	// A download keeps the bytes that have arrived, and asks for the rest.
	hasProgressed := got != nil && got.StatusCode == 206 && request.length > 0 && len(got.body) > 0
	if err != nil && !hasProgressed {
		text := "is unreachable: " + explain(cmp.Or(context.Cause(ctx), errors.Unwrap(err), err), address)
		return nil, &Error{Code: "unreachable", Message: describeFailure(address, text), Retryable: true}
	}
	return got, judge(address, request, got)
}

// explain describes a failed connection in plain words.
func explain(err error, address string) string {
	scheme, host, _ := strings.Cut(address, "://")
	tryHTTPS := ""
	if scheme == "http" {
		tryHTTPS = ". If it uses HTTPS, use https://" + host
	}
	var operation *net.OpError
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "the connection was refused. Check the address, and that the server is running"
	case errors.As(err, new(*net.DNSError)):
		return "the DNS lookup failed. Check the host name and your network"
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return "there is no route to the host. Check the address and your network"
	case errors.As(err, &operation) && operation.Timeout():
		return "the connection timed out. Check the address and any firewall"
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return "the server doesn't use HTTPS. For a local cluster, use http://" + host
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "the server closed the connection" + tryHTTPS
	case strings.Contains(err.Error(), "malformed HTTP"): // net/http has no type for this error.
		return "the server's response isn't HTTP. Check the port" + tryHTTPS
	}
	return err.Error()
}

func certificateAdvice(err error) string {
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "renew the certificate, or correct this machine's clock"
	case errors.As(err, new(x509.HostnameError)):
		return "use a host name that the certificate lists"
	}
	return "set Config.CAFile (or NODE_EXTRA_CA_CERTS, with FromEnv) to the path of the CA's certificate"
}

// judge returns nil if Troika has answered that the request has succeeded.
func judge(address string, request *call, got *answer) *Error {
	status := got.StatusCode
	if status/100 == 2 && request.accepts(got) {
		if request.length == 0 || got.isRange(request) {
			return nil
		}
		return &Error{Code: "unexpected-answer", Message: describeFailure(address, "ignored the byte range; check that your proxy forwards the Range header"), Status: status}
	}
	if problem := got.problem(); problem != nil {
		// Other errors ask for a second too, but an election takes less.
		if hasCode(problem, "overloaded", "rate-limited") {
			problem.retryAfter = got.retryAfter()
		}
		return problem
	}
	text := fmt.Sprintf("returned HTTP %d, but not from Troika (check the address and any proxy): %s", status, got.summary())
	// Some proxies answer 404 while they have no host.
	isRetryable := status >= 499 || slices.Contains([]int{404, 408, 429}, status)
	failure := &Error{Code: "unexpected-answer", Message: describeFailure(address, text), Status: status, Retryable: isRetryable}
	// Cloudflare's pages for 502 and 504 ask for minutes, however short the outage is.
	if status == 429 || status == 503 {
		failure.retryAfter = got.retryAfter()
	}
	return failure
}

func describeFailure(address, text string) string {
	if parsed, err := url.Parse(address); err == nil {
		if proxy, _ := proxyOf(parsed); proxy != nil {
			return fmt.Sprintf("%s %s (through the proxy %s)", address, text, proxy.Host)
		}
	}
	return address + " " + text
}

// exchange calls progress whenever bytes have moved. If the answer breaks off, it returns the beginning with the error.
func (c *Client) exchange(ctx context.Context, address string, request *call, progress func()) (*answer, error) {
	sent, err := http.NewRequestWithContext(ctx, request.method, address+request.path, nil)
	if err != nil {
		return nil, err
	}
	if len(request.body) > 0 {
		// With GetBody, net/http repeats a request by itself if its idle connection was closed.
		sent.GetBody = func() (io.ReadCloser, error) {
			return io.NopCloser(watchedReader{bytes.NewReader(request.body), progress}), nil
		}
		sent.Body, _ = sent.GetBody()
		sent.ContentLength = int64(len(request.body))
	}
	sent.Header.Set("User-Agent", "troika-go")
	sent.Header.Set("Content-Type", "application/json")
	if request.isPart() {
		sent.Header.Set("Content-Type", "application/octet-stream")
	}
	if token := c.currentToken(); token != "" {
		sent.Header.Set("Authorization", "Bearer "+token)
	}
	if request.key != "" {
		sent.Header.Set("Idempotency-Key", request.key)
	}
	if request.length > 0 {
		sent.Header.Set("Accept-Encoding", "identity")
		sent.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", request.offset, request.offset+request.length-1))
	}
	response, err := c.http.Do(sent)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	progress()
	var reader io.Reader = watchedReader{response.Body, progress}
	if response.StatusCode >= 300 {
		reader = io.LimitReader(reader, errorBytesMax)
	} else if request.length > 0 {
		// A proxy that ignores the range must not fill the memory.
		reader = io.LimitReader(reader, max(request.length+1, errorBytesMax))
	}
	body := bytes.NewBuffer(make([]byte, 0, request.length+bytes.MinRead))
	_, err = body.ReadFrom(reader)
	return &answer{response, body.Bytes()}, err
}

type watchedReader struct {
	reader   io.Reader
	progress func()
}

func (w watchedReader) Read(buffer []byte) (int, error) {
	defer w.progress()
	return w.reader.Read(buffer)
}

// watch asks a host whether it lives, because a slow answer looks like silence. If no host answers, the own link is the
// likelier cause.
func (c *Client) watch(ctx context.Context, address string, abandon context.CancelCauseFunc) {
	isAlternative := func(other string) bool { return other != address && ctx.Err() == nil && c.lives(other) }
	for sleep(ctx, probeInterval) == nil {
		if !c.lives(address) && slices.ContainsFunc(c.urls, isAlternative) {
			abandon(errors.New("the host isn't responding"))
		}
	}
}

// probes has the latest probe of each address.
type probes struct {
	sync.Mutex
	latest map[string]probe
}

type probe struct {
	started    time.Time
	isAnswered func() bool
}

// lives shares one probe among all requests that ask within probeInterval, so the probe has none of their contexts.
func (c *Client) lives(address string) bool {
	c.probes.Lock()
	shared := c.probes.latest[address]
	if time.Since(shared.started) >= probeInterval {
		shared = probe{time.Now(), sync.OnceValue(func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), probeTime)
			defer cancel()
			_, err := c.exchange(ctx, address, &call{method: "GET", path: "/livez"}, func() {})
			return err == nil
		})}
		c.probes.latest[address] = shared
	}
	c.probes.Unlock()
	return shared.isAnswered()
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
	retryFor, nextPause time.Duration
	until               time.Time
}

// pause returns an error if the request is not to be repeated.
func (b *backoff) pause(ctx context.Context, failure *Error) error {
	isFirstFailure := b.until.IsZero()
	if isFirstFailure {
		b.until, b.nextPause = time.Now().Add(b.retryFor), firstPause
	}
	left := time.Until(b.until)
	if !failure.Retryable || left <= failure.retryAfter {
		return failure
	}
	if isFirstFailure {
		slog.Warn(failure.Error() + "; trying again")
	}
	pause := max(b.nextPause, failure.retryAfter)
	b.nextPause = min(2*b.nextPause, pauseMax)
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
	ErrNoProof = errors.New("the input cannot be proved")
	// ErrMachine spends no attempt, and the pool starts the program anew.
	ErrMachine = errors.New("this machine cannot prove the task")
	// ErrTransient spends no attempt, because the cause will pass.
	ErrTransient = errors.New("temporary failure")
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
	// Input is the task's input. One that doesn't match the type has no proof. A number in an interface is a json.Number.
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
		return "", fmt.Errorf("%w: the task has no file named %s", ErrNoProof, name)
	}
	return path, err
}

// Progress shows clients how far the proof is, from 0 to 1.
func (job Job[Input]) Progress(share float64) {
	// The first line break ends an unfinished line, such as that of a progress bar.
	fmt.Fprintf(os.Stderr, "\nprogress %.3f\n", min(max(share, 0), 1))
}

// Serve calls prove for each task, until the pool closes stdin. The entry in the provers file must have "job": "{job}".
// Give it "strict": true too.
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
			return errors.New(`troika: this prover's entry in the provers file must include "job": "{job}"`)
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
			return fmt.Errorf("%w: its field %q doesn't match the type %s", ErrNoProof, mismatch.Field, mismatch.Type)
		} else if err != nil {
			return fmt.Errorf("%w: it doesn't match the type %T", ErrNoProof, job.Input)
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
	var path *os.PathError
	switch {
	case errors.Is(err, ErrNoProof):
		return 65
	case errors.Is(err, ErrMachine):
		return 71
	case errors.Is(err, ErrTransient):
		return 75
	case errors.As(err, new(*exec.Error)), errors.As(err, &path) && path.Op == "fork/exec":
		// A shell gives this code to a program that it cannot start, and the pool blames the machine for it.
		return 127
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
		return nil, cmp.Or(err, errors.New("another goroutine opened a file at the same time"))
	}
	return os.NewFile(uintptr(before), "pool"), nil
}
