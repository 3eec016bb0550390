package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// A worker is a process that runs one command of a script after another, since starting the program takes longer than most commands.
// It has no standard input, sees none of the variables that the script sets but those of buckets, and draws no curves after a run. Commands that need any of
// these use exec and exits.
type worker struct {
	calls   *json.Encoder
	replies *json.Decoder
}

type workerKey struct{}

const workerFlag = "--script-worker"

// A call is a command line and, in the reply, its result.
type call struct {
	Dir            string
	Env            map[string]string
	Args           []string
	Code           int
	Stdout, Stderr []byte
}

// startWorker starts a worker that ends with the script.
func startWorker(env *testscript.Env, program string) (*worker, error) {
	c := exec.Command(program, workerFlag)
	c.Env, c.Stderr = env.Vars, os.Stderr
	in, inErr := c.StdinPipe()
	out, outErr := c.StdoutPipe()
	if err := errors.Join(inErr, outErr, c.Start()); err != nil {
		return nil, err
	}
	env.Defer(func() {
		if err := errors.Join(in.Close(), c.Wait()); err != nil {
			env.T().Fatal(err)
		}
	})
	return &worker{json.NewEncoder(in), json.NewDecoder(out)}, nil
}

// work is the main function of a worker.
func work() int {
	debug.SetGCPercent(400) // its heap is small, so it would collect garbage many times in each command
	for calls := json.NewDecoder(os.Stdin); calls.More(); {
		var c call
		var stdout, stderr bytes.Buffer
		err := calls.Decode(&c)
		for key, value := range c.Env {
			err = errors.Join(err, os.Setenv(key, value))
		}
		if err = errors.Join(err, os.Chdir(c.Dir)); err == nil {
			m := NewMain(strings.NewReader(""), &stdout, &stderr, os.Environ())
			m.noCurves = true
			code := m.Run(context.Background(), append([]string{}, c.Args...)) // for nil, cobra reads os.Args
			err = json.NewEncoder(os.Stdout).Encode(call{Code: code, Stdout: stdout.Bytes(), Stderr: stderr.Bytes()})
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	return 0
}

// ok dlnode ARGUMENT... runs a command in the worker, and checks that it succeeds.
func succeeds(ts *testscript.TestScript, args []string) { fails(ts, append([]string{"0"}, args...)) }

// fails CODE dlnode [ARGUMENT]... runs a command in the worker, and checks its exit code and the commands
// that it suggests.
func fails(ts *testscript.TestScript, args []string) {
	w, err := ts.Value(workerKey{}).(func() (*worker, error))()
	ts.Check(err)
	env := map[string]string{}
	for _, key := range []string{"AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		env[key] = ts.Getenv(key)
	}
	ts.Check(w.calls.Encode(call{Dir: ts.MkAbs("."), Env: env, Args: args[2:]}))
	var reply call
	ts.Check(w.replies.Decode(&reply))
	fmt.Fprintf(ts.Stdout(), "%s", reply.Stdout)
	fmt.Fprintf(ts.Stderr(), "%s", reply.Stderr)
	if want := number(ts, args[0]); reply.Code != want {
		ts.Fatalf("exit code %d, want %d", reply.Code, want)
	}
	checkSuggestions(ts, string(reply.Stdout)+string(reply.Stderr))
}
