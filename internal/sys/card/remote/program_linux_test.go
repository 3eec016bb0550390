package remote

import (
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"os/exec"
	"testing"
)

func TestAnEmbeddedProgramRunsFromMemory(t *testing.T) {
	t.Parallel()
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write([]byte("#!/bin/sh\necho runs\n"))
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	program, err := unpack(packed.String())
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	cmd := exec.Command("/proc/self/fd/3")
	cmd.ExtraFiles = []*os.File{program}
	if out, err := cmd.CombinedOutput(); string(out) != "runs\n" {
		t.Errorf("got %q: %v", out, err)
	}
	if _, err := unpack(packed.String()[:packed.Len()-1]); err == nil {
		t.Error("a truncated program is accepted")
	}
}
