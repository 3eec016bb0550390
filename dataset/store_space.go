package dataset

import (
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/sys/disk"
)

// announcedBytes is the size from which data is announced before it is written.
const announcedBytes = 1e9

var errNoSpace = disk.ErrNoSpace

// reserve is called before so many samples are written. It fails if they don't fit on the disk, and announces them if
// they are large.
func (w *setWriter) reserve(meta packMeta, samples int) error {
	const beside = 3 * 8 // the ID in the record and in the index, and the key
	payload, err := meta.payload()
	if err != nil || meta.Encoding == inChats { // the length of chats is not known in advance
		return err
	}
	need, dir := int64(samples)*int64(payload+beside), filepath.Dir(w.dir)
	root, _ := w.env.decodedDir() // without a cache directory, there is nothing to evict
	freeIn := func(dir string) (int64, bool) { return decoded.MakeRoom(root, dir, need) }
	if w.env.freeSpace != nil {
		freeIn = w.env.freeSpace
	}
	if free, known := freeIn(dir); known && need > free {
		remedy := "free some space, or set DLNODE_DATA to a directory on a larger disk"
		if w.doing == "packing" {
			remedy = "free some space, or choose a directory on a larger disk"
		}
		return fmt.Errorf("%w: %d samples of %d bytes need %.0f MB, but %s has %.0f MB free (%s)",
			errNoSpace, samples, payload, float64(need)/1e6, dir, float64(free)/1e6, remedy)
	}
	w.env.announce(dir, need)
	return nil
}

// announce reports that so many bytes will be written to a directory, if they are many.
func (e Env) announce(dir string, bytes int64) {
	if bytes >= announcedBytes {
		e.report(Progress{Doing: "reserving", File: dir, Done: bytes, Total: bytes})
	}
}
