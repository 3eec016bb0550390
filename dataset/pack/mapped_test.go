package pack

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAShardThatIsTruncatedAfterItsVerificationIsAnError(t *testing.T) {
	t.Parallel()
	const records, size = 1000, 100
	dir := t.TempDir()
	w, err := Create(dir, Layout{Payload: size})
	for id := uint64(0); id < records && err == nil; id++ {
		err = w.Add(id, make([]byte, size))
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
	if err := os.Truncate(filepath.Join(dir, shardName(0)), headerSize); err != nil {
		t.Fatal(err)
	}
	r.Prefetch(records - 1)
	_, err = r.Read(records-1, make([]byte, r.RecordLen()))
	if err == nil || !strings.Contains(err.Error(), "record 999") {
		t.Errorf("got %v", err)
	}
}
