package pack

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const reopenedRecords, reopenedPayload = 300, 3000 // too long to be mapped

// readEach reads and checks all records of a pack that has reopenedRecords, and returns the first error.
func readEach(t *testing.T, r *Reader) error {
	t.Helper()
	for i := range reopenedRecords {
		got, err := r.Read(i, make([]byte, r.RecordLen()))
		if err != nil {
			return err
		}
		if !bytes.Equal(got, payload(uint64(i), reopenedPayload)) {
			t.Fatalf("record %d differs", i)
		}
	}
	return nil
}

// A closed descriptor stands for one that has not outlived the restart of its server.
func TestReadsContinueAfterADescriptorIsLost(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	sum := write(t, dir, Layout{Payload: reopenedPayload}, from(0, reopenedRecords))
	local, source := open(t, dir), open(t, dir)
	for _, limit := range []int64{0, 1 << 30} {
		warnings := 0
		r, err := OpenFrom(t.Context(), source, sum, Keep{t.TempDir(), limit, func(error) { warnings++ }})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(readEach(t, r), descriptorOf(r).Close(), readEach(t, r), r.Close()); err != nil {
			t.Errorf("with a cache of %d bytes: %v", limit, err)
		}
		if warnings > 1 {
			t.Errorf("with a cache of %d bytes: %d blocks could not be cached", limit, warnings)
		}
	}
	if err := errors.Join(readEach(t, local), descriptorOf(local).Close(), readEach(t, local)); err != nil {
		t.Error(err)
	}
	if err := errors.Join(local.Close(), readEach(t, local)); !errors.Is(err, os.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func descriptorOf(r *Reader) *os.File {
	if cache, ok := r.store.(*blockCache); ok {
		return cache.file.Load()
	}
	return r.store.(*shards).files[0].Load().File
}

func TestAShardThatIsCopiedAgainIsVerifiedAgain(t *testing.T) {
	t.Parallel()
	for _, intact := range []bool{true, false} {
		dir := t.TempDir()
		write(t, dir, Layout{Payload: reopenedPayload}, from(0, reopenedRecords))
		r, path := open(t, dir), filepath.Join(dir, shardName(0))
		r.Trust()
		content, err := os.ReadFile(path)
		if err := errors.Join(err, readEach(t, r), os.Truncate(path, int64(len(content)/2))); err != nil {
			t.Fatal(err)
		}
		if readEach(t, r) == nil {
			t.Fatal("no error from a truncated shard")
		}
		if !intact {
			content[headerSize+idSize]++
		}
		if err := os.WriteFile(path, content, 0o666); err != nil {
			t.Fatal(err)
		}
		err = readEach(t, r)
		if intact && err != nil || !intact && (err == nil || !strings.Contains(err.Error(), "is corrupt")) {
			t.Errorf("intact %v: %v", intact, err)
		}
	}
}
