package buffer

import (
	"bytes"
	"strings"
	"testing"
)

func TestASpoolStopsBeforeTheDiskIsFull(t *testing.T) {
	content := make([]byte, spoolChunk+1)
	for free, fits := range map[int64]bool{keptFree: true, keptFree - 1: false} {
		left := func(string) (int64, bool) { return free, true }
		temp, size, err := spool(t.Context(), bytes.NewReader(content), t.TempDir(), left)
		if !fits {
			if err == nil || !strings.Contains(err.Error(), "would leave less than 128 MiB free") {
				t.Errorf("%d bytes are free: %v", free, err)
			}
			continue
		}
		if err != nil || size != int64(len(content)) {
			t.Fatalf("copied %d bytes: %v", size, err)
		}
		if err := temp.Close(); err != nil {
			t.Error(err)
		}
	}
}
