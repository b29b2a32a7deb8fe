package troika

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
)

const digits = "115792089237316195423570985008687907853269984665640564039457584007913129639935"

func large() big.Int {
	number, _ := new(big.Int).SetString(digits, 10)
	return *number
}

type byValue struct {
	N big.Int `json:"n"`
}

type embedding struct{ big.Int }

type amount struct {
	big.Int
	Unit string
}

type defined big.Int

func (byValue) String() string { return "a number" }

// legacy has a pointer-receiver marshaler, which encoding/json doesn't call for a value. Its fields are sent instead.
type legacy struct{ A int }

func (*legacy) MarshalJSON() ([]byte, error) { return []byte(`"other"`), nil }

// element imitates gnark's fr.Element, which holds its value in another form and has a pointer-receiver marshaler.
type element [4]uint64

func (e *element) MarshalJSON() ([]byte, error) { return fmt.Appendf(nil, "%d", e[0]/2), nil }

type opaque struct{ secret int }

func inputOf(t *testing.T, request Request) string {
	t.Helper()
	body, err := encode("", request)
	if err != nil {
		t.Fatal(err)
	}
	var fields struct{ Input, Expect json.RawMessage }
	if err := json.Unmarshal(body, &fields); err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(fields.Input)+string(fields.Expect), digits, "#")
}

func TestBigNumbersByValueAreSent(t *testing.T) {
	for _, row := range []struct {
		input any
		want  string
	}{
		{byValue{large()}, `{"n":#}`},
		{&byValue{large()}, `{"n":#}`},
		{byValue{}, `{"n":0}`},
		{struct{ byValue }{byValue{large()}}, `{"n":#}`},
		{struct{ A [1]big.Int }{[1]big.Int{large()}}, `{"A":[#]}`},
		{struct{ A []big.Int }{[]big.Int{large()}}, `{"A":[#]}`},
		{struct{ A, B any }{large(), nil}, `{"A":#,"B":null}`},
		{&struct{ A *struct{ B any } }{&struct{ B any }{large()}}, `{"A":{"B":#}}`},
		{struct{ A fmt.Stringer }{byValue{large()}}, `{"A":{"n":#}}`},
		{struct{ A embedding }{embedding{large()}}, `{"A":#}`},
		{struct{ A map[string]any }{map[string]any{"b": large()}}, `{"A":{"b":#}}`},
		{map[string]big.Int{"a": large()}, `{"a":#}`},
		{map[string]byValue{"a": {large()}}, `{"a":{"n":#}}`},
		{map[string]map[int]big.Int{"a": {7: large()}, "b": nil}, `{"a":{"7":#},"b":null}`},
		{map[string]any{"a": []any{large(), []byte("x"), time.Time{}}}, `{"a":[#,"eA==","0001-01-01T00:00:00Z"]}`},
		{map[string]any{"a": *big.NewRat(1, 3), "b": *big.NewFloat(0.5)}, `{"a":"1/3","b":"0.5"}`},
		{map[string]any{"a": legacy{1}, "b": large()}, `{"a":{"A":1},"b":#}`},
		{struct{ A legacy }{legacy{1}}, `{"A":{"A":1}}`},
		{map[string]any{"a": element{14}, "b": []any{element{16}}}, `{"a":7,"b":[8]}`},
		{map[string]element{"a": {14}}, `{"a":7}`},
		{struct{ A, B [1]element }{A: [1]element{{14}}}, `{"A":[7],"B":[0]}`},
		{&struct {
			sync.Mutex
			opaque
			A struct{}
		}{opaque: opaque{1}}, `{"A":{}}`},
		{struct {
			A defined `json:"-"`
		}{}, `{}`},
	} {
		if got := inputOf(t, Request{Input: row.input}); got != row.want {
			t.Errorf("%T became %s, not %s", row.input, got, row.want)
		}
	}
	if got := inputOf(t, Request{Expect: byValue{large()}}); got != `{}{"n":#}` {
		t.Errorf("Input and Expect became %s", got)
	}
}

func TestValuesThatCannotBeSentAreRefused(t *testing.T) {
	cycle := map[string]any{"n": large()}
	cycle["self"] = cycle
	for _, input := range []any{
		struct{ A map[string]big.Int }{map[string]big.Int{"b": large()}},
		map[string]any{"a": []map[string]byValue{{"b": {large()}}}},
		&struct{ A defined }{defined(large())},
		struct{ A amount }{amount{large(), "wei"}},
		struct{ A map[string]element }{map[string]element{"b": {14}}},
		opaque{7},
		map[string]any{"a": &opaque{}},
		cycle,
	} {
		if body, err := encode("", Request{Input: input}); err == nil {
			t.Errorf("%T became %s", input, body)
		} else if strings.Contains(err.Error(), digits) {
			t.Errorf("the error shows the number: %v", err)
		}
	}
}

func TestEncodingLeavesTheInputAsItIs(t *testing.T) {
	build := func() any {
		return &struct{ A, B, C any }{large(), []any{large()}, &map[string]any{"n": large()}}
	}
	input := build()
	inputOf(t, Request{Input: input})
	if !reflect.DeepEqual(input, build()) {
		t.Errorf("the input has become %#v", input)
	}
}

func TestSaveReportsAMissingDirectory(t *testing.T) {
	err := save(t.TempDir()+"/missing/result", nil)
	if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "create its directory") {
		t.Fatal(err)
	}
}

func TestAMismatchedInputIsNotQuoted(t *testing.T) {
	type account struct {
		Balance int `json:"balance"`
		Next    *account
	}
	type input struct {
		Accounts map[string]account `json:"accounts"`
		Counts   map[int]int
		History  []account
	}
	for text, field := range map[string]string{
		`{"accounts":{"secret":{"balance":"secret"}}}`:   "accounts",
		`{"accounts":{"a.secret":{"balance":"secret"}}}`: "accounts",
		`{"accounts":{"next":{"balance":"secret"}}}`:     "accounts",
		`{"counts":{"secret":1}}`:                        "Counts",
		`{"History":[{},{"Next":{"balance":"secret"}}]}`: "History.Next.balance",
	} {
		job := Job[input]{InputPath: t.TempDir() + "/input.json"}
		if err := os.WriteFile(job.InputPath, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := runJob(func(Job[input]) error { return nil }, job)
		want := fmt.Sprintf("%v: its field %q doesn't match the type int", ErrNoProof, field)
		if !errors.Is(err, ErrNoProof) || err.Error() != want {
			t.Errorf("%s failed with %v, want %s", text, err, want)
		}
	}
}

func TestWhatWouldBeLostIsRefused(t *testing.T) {
	type optional struct {
		Total int `json:"total,omitempty"`
	}
	path := t.TempDir() + "/data"
	if err := os.WriteFile(path, []byte("a"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		request Request
		want    string
	}{
		{Request{Expect: optional{}}, "Expect is empty"},
		{Request{Expect: Expect{}}, "Expect is empty"},
		{Request{Expect: (*Expect)(nil)}, "Expect is empty"},
		{Request{Expect: map[string]string{}}, "Expect is empty"},
		{Request{Name: "😀"[:3]}, "valid UTF-8"},
		{Request{Tags: []string{"a", "😀"[:3]}}, "valid UTF-8"},
		{Request{Files: map[string]File{"data": {Path: path, SHA256: strings.Repeat("0", 64)}}}, "SHA256 that you set"},
	} {
		client, err := New(Config{URLs: []string{closedAddress(t)}})
		if err != nil {
			t.Fatal(err)
		}
		client.RetryFor = 0
		if _, err := client.Submit(t.Context(), "c", row.request); !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("got %v, want %s", err, row.want)
		}
	}
	if got := inputOf(t, Request{Expect: Expect{Prefix: "0x01"}}); got != `{}{"prefix":"0x01"}` {
		t.Errorf("got %s", got)
	}
}

// closedAddress returns the address of a server that has stopped.
func closedAddress(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(nil)
	server.Close()
	return server.URL
}
