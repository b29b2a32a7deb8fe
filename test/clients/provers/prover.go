// A test prover for helpers.system.test.ts. The input's `do` field selects its behavior.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"program/troika"
)

type input struct{ Do, Script, How string }

func runChild(script, how string) (err error) {
	child := exec.Command("sh", "-c", script)
	if how == "captured" {
		_, err = child.Output()
	} else {
		child.Stderr = os.Stderr
		err = child.Run()
	}
	if err == nil {
		return nil
	}
	if how == "no-proof" {
		return fmt.Errorf("%w: %w", troika.ErrNoProof, err)
	}
	return fmt.Errorf("the child has failed: %w", err)
}

func prove(job troika.Job[input]) error {
	write := func(text string) error { return os.WriteFile(job.Output, []byte(text), 0o600) }
	switch job.Input.Do {
	case "quit":
		if err := write("half"); err != nil {
			return err
		}
		os.Exit(0)
	case "child":
		if err := runChild(job.Input.Script, job.Input.How); err != nil {
			return err
		}
	case "long":
		return fmt.Errorf("%w: first words %s last words", troika.ErrNoProof, strings.Repeat("€", 5_000_000))
	case "other-program":
		return &troika.OtherProgramError{OwnKey: "0x01", CircuitKey: job.ProgramVkey}
	case "condition":
		expect := "none"
		if job.Expect != nil && job.Expect.SHA256 != "" {
			expect = "sha256=" + job.Expect.SHA256
		} else if job.Expect != nil {
			expect = "prefix=" + job.Expect.Prefix
		}
		return write(cmp.Or(job.ProgramVkey, "none") + " " + expect)
	case "copy":
		path, err := job.File("trace")
		trace, traceError := os.ReadFile(path)
		key, keyError := os.ReadFile(job.Artifacts["key"])
		return errors.Join(err, traceError, keyError, write(string(key)+string(trace)))
	}
	directory, err := os.Getwd()
	return errors.Join(err, write(fmt.Sprint(os.Getpid(), " ", directory)), os.Chdir(job.Files))
}

func unitTest(directory, key string) error {
	job, err := troika.JobForTest(directory, input{Do: "copy"})
	job.Artifacts["key"] = key
	return errors.Join(err, os.WriteFile(filepath.Join(job.Files, "trace"), []byte("a trace"), 0o600), prove(job))
}

func main() {
	var err error
	if os.Args[1] == "serve" {
		err = troika.Serve(prove)
	} else {
		err = unitTest(os.Args[2], os.Args[3])
	}
	if err != nil {
		log.Fatal(err)
	}
}
