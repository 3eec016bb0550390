package ledger

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Name is the file of the ledger in a directory of checkpoints. It has a header as one line of JSON, then the keys of Train, HeldOut,
// Inherited and Traces, and then the SHA-256 of all that.
const Name = rundir.LedgerName

// MaxBytes is the size of the largest ledger that is read.
const MaxBytes = 64 << 30

type header struct {
	Version int `json:"version"`
	*Ledger
	TrainKeys uint32 `json:"own"`
	HeldKeys  uint32 `json:"held"`
	Forms     uint32 `json:"forms,omitempty"`
	Starts    uint32 `json:"starts,omitempty"`
}

const version = 1

// Write replaces the ledger in a directory of checkpoints, which it creates if necessary.
func (l *Ledger) Write(dir string) error {
	content, err := json.Marshal(header{version, l, uint32(len(l.Train)), uint32(len(l.HeldOut)), uint32(len(l.Traces.Forms)), uint32(len(l.Traces.Starts))})
	if err := cmp.Or(err, files.MkdirPrivate(dir)); err != nil {
		return err
	}
	content = record.AppendKeys(append(content, '\n'), slices.Concat(l.Train, l.HeldOut, l.Inherited, l.Traces.Forms, l.Traces.Starts))
	sum := sha256.Sum256(content)
	return files.Replace(filepath.Join(dir, Name), append(content, sum[:]...))
}

// Read returns the ledger in a directory of checkpoints, or nil if there is none.
func Read(dir string) (*Ledger, error) {
	path := filepath.Join(dir, Name)
	if !files.Exists(path) {
		return nil, nil
	}
	content, err := files.ReadStored(path, MaxBytes)
	if err != nil {
		return nil, err
	}
	end := len(content) - sha256.Size
	if end < 0 || sha256.Sum256(content[:end]) != [sha256.Size]byte(content[end:]) {
		return nil, fmt.Errorf("%s is corrupt: its checksum does not match", path)
	}
	line, rest, _ := bytes.Cut(content[:end], []byte("\n"))
	h := header{Ledger: &Ledger{}}
	if err := json.Unmarshal(line, &h); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	keys, own := record.DecodeKeys(rest), int(h.TrainKeys)
	held, starts := own+int(h.HeldKeys), len(keys)-int(h.Starts)
	forms := starts - int(h.Forms)
	if h.Version != version || held > forms || len(h.Schemes) == 0 {
		return nil, fmt.Errorf("%s is not a ledger of version %d", path, version)
	}
	h.Train, h.HeldOut, h.Inherited = keys[:own:own], keys[own:held:held], keys[held:forms:forms]
	h.Traces = record.Traces{Forms: keys[forms:starts:starts], Starts: keys[starts:]}
	return h.Ledger, nil
}
