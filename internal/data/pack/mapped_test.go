package pack

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAShardThatIsTruncatedAfterItsVerificationIsAnError(t *testing.T) {
	t.Parallel()
	for _, record := range []int{500, 999} { // in the middle, and in the last page
		for _, lost := range []int64{1, 50, 20_000} {
			t.Run(fmt.Sprint(record, "-", lost), func(t *testing.T) { readTruncated(t, record, lost) })
		}
	}
}

// readTruncated cuts a shard so many bytes before the end of a record, and expects that reading the record fails.
func readTruncated(t *testing.T, record int, lost int64) {
	const records, size = 1000, 100
	dir := t.TempDir()
	w, err := Create(dir, Layout{Payload: size})
	for id := uint64(0); id < records && err == nil; id++ {
		err = w.Add(id, bytes.Repeat([]byte{1}, size))
	}
	if err == nil {
		_, err = w.Finish([]byte("{}"))
	}
	if err != nil {
		t.Fatal(err)
	}
	r, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := r.Verify(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	_, begin := r.index.place(record)
	if err := os.Truncate(filepath.Join(dir, shardName(0)), begin+idSize+size-lost); err != nil {
		t.Fatal(err)
	}
	r.Prefetch(record)
	_, err = r.Read(record, make([]byte, r.RecordLen()))
	if !errors.Is(err, io.EOF) || !strings.Contains(err.Error(), shardName(0)) {
		t.Errorf("got %v", err)
	}
}
