package hub

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// maxSettings is the largest file of settings that a family reads, in bytes.
const maxSettings = 16 << 20

// checkSize returns an error if the listed size of a file exceeds what its reader accepts. Weights have no limit.
func checkSize(name string, size int64) error {
	var limit int64
	switch ext := path.Ext(name); {
	case slices.Contains([]string{"tokenizer.json", "vocab.txt"}, name), slices.Contains(copiedFiles, name),
		strings.HasSuffix(name, ".index.json"):
		limit = tokenizer.MaxFile
	case ext == ".json", ext == ".jinja":
		limit = maxSettings
	default:
		return nil
	}
	if size > limit {
		return fmt.Errorf("%s has %d bytes, the limit is %d", name, size, limit)
	}
	return nil
}

// checkSpace returns an error if the disk cannot hold the rest of a download, whose first bytes may be in a file.
func checkSpace(part string, size int64) error {
	if info, err := os.Stat(part); err == nil {
		size -= info.Size()
	}
	if free, known := disk.Free(filepath.Dir(part)); known && size > free {
		return retry.Transient(fmt.Errorf("it needs %d MB more, but the disk of the cache has %d MB free "+
			"(free some space, or set HF_HOME to a larger disk)", size/1e6, free/1e6))
	}
	return nil
}
