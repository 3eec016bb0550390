// Package outbox hands the state after each epoch to another program, for checkpoint.epoch_states.
//
//	each member ─► an offer ─► the command's Outbox ─► the reader, which deletes it
//
// An offer is a checkpoint in a store of its own. A member does not advance past the end of an epoch until its offer
// is gone. The command moves one offer of each epoch to its outbox as soon as that has room, and drops the others. So
// the states arrive in order and without gaps, whichever nodes or disks are lost.
//
// The large [Results] of batches go to the same reader, but no member waits for that.
package outbox

import (
	"cmp"
	"crypto/rand"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// An Offer identifies the state after an epoch.
type Offer struct {
	Epoch   int
	Run     [32]byte
	Version uint64
}

// Offers is the store of the offers of the nodes on one disk.
type Offers struct{ Store *checkpoint.Store }

// OpenOffers returns the offers that belong to a directory of checkpoints. It writes nothing.
func OpenOffers(fsys checkpoint.FS, checkpoints string) (Offers, error) {
	store, err := checkpoint.Open(checksumming{fsys}, rundir.EpochStates(checkpoints))
	return Offers{store}, err
}

// Put writes an offer that shares no tensors with another directory, and returns its path.
func (s Offers) Put(state *checkpoint.Snapshot) (string, error) {
	if err := s.Store.Sweep(); err != nil {
		return "", err
	}
	whole := *state
	whole.Frozen, whole.SharedBase, whole.BaseIndex = nil, false, nil
	saved, err := s.Store.Save(&whole)
	return saved.Path, err
}

// List returns the offers in the order of their epochs.
func (s Offers) List() (all []Offer, err error) {
	entries, err := s.Store.List()
	for _, e := range entries {
		if e.Err == nil { // otherwise it is being removed, or Put will replace it
			all = append(all, Offer{e.Manifest.Epoch, e.Manifest.Trajectory, e.Transition})
		}
	}
	slices.SortFunc(all, func(a, b Offer) int { return cmp.Compare(a.Epoch, b.Epoch) })
	return all, err
}

// Drop deletes an offer, if it exists. Unlike checkpoint.Store.Remove, it keeps the directory of the run, to which a
// node may already be writing the next offer.
func (s Offers) Drop(o Offer) error {
	aside := filepath.Join(filepath.Dir(s.path(o)), ".dead-"+rand.Text()) // a name that Sweep removes
	if err := files.Rename(s.path(o), aside); err != nil {
		return files.IgnoreMissing(err)
	}
	return files.RemoveAll(aside)
}

func (s Offers) path(o Offer) string { return s.Store.Path(o.Run, o.Version) }
