package commits

import (
	"encoding/json"
	"io"
	"regexp"
	"strings"
)

// Databricks puts these markers, followed by the ID of a transaction, in each directory to which it writes.
const (
	Started   = "_started_"   // an empty file
	Committed = "_committed_" // lists the files that were added and removed
)

var (
	markerName    = regexp.MustCompile(`^(?:` + Started + `|` + Committed + `)(?:vacuum)?(\d+)$`)
	transactionID = regexp.MustCompile(`-tid-(\d+)-`) // in the name of a part
)

// IsMarker reports whether a file name is that of a transaction's marker.
func IsMarker(name string) bool { return strings.HasPrefix(name, "_") && markerName.MatchString(name) }

// HasTransaction reports whether a file is named like a part that a transaction has written.
func HasTransaction(name string) bool { return transactionID.MatchString(name) }

// Transactions holds what the markers of one directory say.
type Transactions struct {
	marked         map[string]bool // by ID
	added, removed map[string]bool // by file name
}

// NewTransactions returns the transactions of a directory with the given file names. None is committed yet.
func NewTransactions(names []string) *Transactions {
	t := &Transactions{map[string]bool{}, map[string]bool{}, map[string]bool{}}
	for _, name := range names {
		if m := markerName.FindStringSubmatch(name); m != nil {
			t.marked[m[1]] = true
		}
	}
	return t
}

// Commit reads a marker whose name begins with [Committed].
func (t *Transactions) Commit(in io.Reader) error {
	const mostBytes = 64 << 20 // half a million names
	var commit struct{ Added, Removed []string }
	if err := json.NewDecoder(io.LimitReader(in, mostBytes)).Decode(&commit); err != nil {
		return err
	}
	for _, name := range commit.Added {
		t.added[name] = true
	}
	for _, name := range commit.Removed {
		t.removed[name] = true
	}
	return nil
}

// Include reports whether a file is in the table. A file whose transaction has no marker is, since old markers are
// deleted.
func (t *Transactions) Include(name string) bool {
	id := transactionID.FindStringSubmatch(name)
	return !t.removed[name] && (id == nil || !t.marked[id[1]] || t.added[name])
}
