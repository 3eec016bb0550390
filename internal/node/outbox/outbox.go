package outbox

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train/report"
)

const (
	capacity    = 2        // the number of states that the reader may have at a time
	statePrefix = "epoch-" // followed by the number of the epoch
)

// An Outbox holds the states that the reader has not yet deleted. It is not safe for concurrent use.
type Outbox struct {
	offers   Offers // on this disk; the states are in the same directory
	announce func(report.Line)
	unread   []string // the paths that were announced, and may still exist
	last     int      // the latest epoch that was announced
}

// Open returns the outbox that belongs to a directory of checkpoints, and announces the states that an earlier command
// has left in it. run is the run fingerprint.
func Open(checkpoints string, run [32]byte, announce func(report.Line)) (*Outbox, error) {
	checkpoints, err := filepath.Abs(checkpoints)
	if err != nil {
		return nil, err
	}
	b := &Outbox{announce: announce}
	if b.offers, err = OpenOffers(checkpoint.OS(), checkpoints); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(b.Dir())
	if files.IgnoreMissing(err) != nil {
		return nil, err
	}
	var epochs []int
	for _, e := range entries {
		number, isState := strings.CutPrefix(e.Name(), statePrefix)
		if epoch, err := strconv.Atoi(number); isState && err == nil && e.IsDir() {
			epochs = append(epochs, epoch)
		}
	}
	if err := b.checkOwner(checkpoints, run, epochs); err != nil {
		return nil, err
	}
	slices.Sort(epochs)
	for _, epoch := range epochs {
		b.add(epoch)
	}
	return b, nil
}

// checkOwner returns an error if a state or an offer is from another run that was killed before its first checkpoint.
// If that run has checkpoints, the nodes have accepted it as the same run with fewer epochs.
func (b *Outbox) checkOwner(checkpoints string, run [32]byte, epochs []int) error {
	store, err := checkpoint.Open(checkpoint.OS(), checkpoints)
	if err != nil {
		return err
	}
	all, err := b.offers.List()
	if err != nil {
		return err
	}
	for _, epoch := range epochs {
		m, err := files.ReadJSON[checkpoint.Manifest](filepath.Join(b.path(epoch), "manifest.json"))
		if err != nil {
			return err
		}
		all = append(all, Offer{Epoch: epoch, Run: m.Trajectory})
	}
	for _, o := range all {
		if o.Run != run && !files.Exists(filepath.Dir(store.Path(o.Run, 0))) {
			const text = "%s has the state of epoch %d of another job or other data (move it away, or use another --dir)"
			return fmt.Errorf(text, b.Dir(), o.Epoch)
		}
	}
	return nil
}

// Dir returns the store to which an offer of another machine is copied before Take.
func (b *Outbox) Dir() string { return b.offers.Store.Dir() }

// Has reports whether the epoch of an offer has been announced, so that the offer can be dropped.
func (b *Outbox) Has(o Offer) bool { return o.Epoch <= b.last }

// IsFull reports whether the next state has to wait for the reader.
func (b *Outbox) IsFull() bool {
	b.unread = slices.DeleteFunc(b.unread, func(path string) bool { return !files.Exists(path) })
	return len(b.unread) >= capacity
}

// Take moves an offer on this disk into the outbox, and announces it.
func (b *Outbox) Take(o Offer) error {
	if err := files.Rename(b.offers.path(o), b.path(o.Epoch)); err != nil {
		return err
	}
	b.add(o.Epoch)
	return files.SyncDir(b.Dir())
}

// Collect takes or drops the offers on this disk, as far as there is room.
func (b *Outbox) Collect() error {
	offers, err := b.offers.List()
	for _, o := range offers {
		if b.Has(o) {
			err = b.offers.Drop(o)
		} else if b.IsFull() {
			break
		} else {
			err = b.Take(o)
		}
		if err != nil {
			break
		}
	}
	return files.IgnoreBusy(err) // on Windows, a node may be reading the offer
}

func (b *Outbox) add(epoch int) {
	b.last, b.unread = epoch, append(b.unread, b.path(epoch))
	b.announce(report.Line{EpochState: &report.EpochState{Epoch: epoch, Dir: b.path(epoch)}})
}

func (b *Outbox) path(epoch int) string {
	return filepath.Join(b.Dir(), fmt.Sprint(statePrefix, epoch))
}
