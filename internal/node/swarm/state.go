// Package swarm copies the initial state of a run, which is mostly its pretrained weights, to the nodes that join. These pass on what they
// have while they copy, so that the first node sends the state about once, however many nodes join together.
//
//	index    the small files; name, shape and dtype of each tensor; the SHA-256 of each piece
//	piece    at most 2 MiB of one tensor, in 16 bits if that is exact; pieces of zeros are never sent
//	bitmap   the pieces that a node has
//
// A node reads the index from a member of the run. It then asks the other nodes for their bitmaps, and each for the rarest piece that it
// lacks, as in BitTorrent (Cohen 2003). The index depends only on the values of the state, so it is the same on all nodes.
package swarm

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"math/big"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/format/safetensors"
)

// PieceBytes is the maximum size of a piece.
const PieceBytes = pieces.Bytes

// IndexName is the name under which a node serves the index. The other names contain its hash, so that no two states are mixed.
const IndexName = "index"

// State is an initial state, complete or being copied. It is safe for concurrent use.
type State struct {
	index  []byte // a tensorIndex as JSON, a line break, and a checkpoint blob without tensors
	id     string // SHA-256 of index
	snap   *checkpoint.Snapshot
	pieces []piece

	mu   sync.Mutex
	have big.Int // bit i is set once piece i has its values, which then never change
}

// piece is a part of a tensor of the snapshot.
type piece struct {
	values floats.Values
	dtype  floats.Type // in which it is sent
	sum    checkpoint.Hash
}

func (p piece) size() int64 { return p.dtype.Bytes(p.values.Len()) }

func (p piece) bytes() []byte { return p.values.As(p.dtype).Bytes() }

// fill sets the values of a piece, and reports whether b is its content.
func (p piece) fill(b []byte) bool {
	return sha256.Sum256(b) == p.sum && p.values.Read(bytes.NewReader(b)) == nil
}

func piecesOf(v floats.Values, dtype floats.Type) (all []piece) {
	for _, values := range pieces.Cut(v, dtype) {
		all = append(all, piece{values: values, dtype: dtype})
	}
	return all
}

// tensorIndex lists the tensors of Snapshot.Model and of Snapshot.State.
type tensorIndex [2][]indexed

type indexed struct {
	Name  string
	Shape []int
	DType floats.Type
	Sums  []checkpoint.Hash // of its pieces; zero for a piece of zeros
}

// Of returns a complete state, which shares the memory of the snapshot. It hashes the tensors that the snapshot has no hashes of.
func Of(snap *checkpoint.Snapshot) *State {
	s := &State{snap: snap}
	var index tensorIndex
	for i, all := range [][]checkpoint.Tensor{snap.Model, snap.State} {
		hashed := tensors.Index(all, snap.BaseIndex)
		for _, t := range all {
			x := indexed{Name: t.Name, Shape: t.Shape, DType: hashed[t.Name].DType}
			for k, p := range piecesOf(t.Values(), x.DType) {
				if p.sum = hashed[t.Name].Sums[k]; p.sum != (checkpoint.Hash{}) {
					s.have.SetBit(&s.have, len(s.pieces), 1)
					s.pieces = append(s.pieces, p)
				}
				x.Sums = append(x.Sums, p.sum)
			}
			index[i] = append(index[i], x)
		}
	}
	head := *snap
	head.Model, head.State = nil, nil
	text, _ := json.Marshal(index) // can't fail for strings and integers
	s.index = append(append(text, '\n'), checkpoint.Marshal(&head)...)
	s.id = fmt.Sprintf("%x", sha256.Sum256(s.index))
	return s
}

// Empty returns the state that an index describes, without its pieces. It fails if the tensors have more than limit bytes.
func Empty(index []byte, limit int64) (_ *State, err error) {
	s := &State{index: index, id: fmt.Sprintf("%x", sha256.Sum256(index))}
	text, head, _ := bytes.Cut(index, []byte("\n"))
	var all tensorIndex
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, err
	}
	if s.snap, err = checkpoint.Unmarshal(head); err != nil {
		return nil, err
	}
	left := limit
	for i, list := range []*[]checkpoint.Tensor{&s.snap.Model, &s.snap.State} {
		for _, x := range all[i] {
			n, err := safetensors.Elements(x.Shape, 4)
			size := x.DType.Bytes(n)
			if err != nil || !x.DType.Holds(n) || len(x.Sums) != pieces.Count(n, x.DType) {
				return nil, fmt.Errorf("tensor %q: invalid shape, dtype or number of pieces", x.Name)
			}
			if left -= size; left < 0 {
				return nil, fmt.Errorf("the tensors need more than the %d MB of memory that this node has", limit/1e6)
			}
			v := floats.Make(x.DType, n)
			*list = append(*list, checkpoint.Tensor{Name: x.Name, Shape: x.Shape}.With(v))
			for k, p := range piecesOf(v, x.DType) {
				if p.sum = x.Sums[k]; p.sum != (checkpoint.Hash{}) {
					s.pieces = append(s.pieces, p)
				}
			}
		}
	}
	s.snap.BaseIndex = indexOf(s.snap.Model, all[0])
	return s, nil
}

// indexOf returns the hashes with which Copy verifies a model, so that the run need not compute them again.
func indexOf(model []checkpoint.Tensor, listed []indexed) pieces.Index {
	index := pieces.Index{}
	for i, x := range listed {
		t := pieces.Tensor{Shape: x.Shape, DType: x.DType, Values: model[i].Values()}
		for _, sum := range x.Sums {
			t.Sums = append(t.Sums, sum)
		}
		index[x.Name] = t
	}
	return index
}

func (s *State) bitmapName() string { return s.id + "/bitmap" }
func (s *State) pieceName() string  { return s.id + "/piece" }

// Answer serves the index, the bitmap or piece i. The error wraps fs.ErrNotExist if the state lacks it. s may be nil.
func (s *State) Answer(name string, i int64) ([]byte, error) {
	if s == nil {
		return nil, fmt.Errorf("this node has no initial state to copy: %w", fs.ErrNotExist)
	}
	s.mu.Lock()
	have := new(big.Int).Set(&s.have)
	s.mu.Unlock()
	switch {
	case name == IndexName:
		return s.index, nil
	case name == s.bitmapName():
		return have.Bytes(), nil
	case name == s.pieceName() && i >= 0 && i < int64(len(s.pieces)) && have.Bit(int(i)) == 1:
		return s.pieces[i].bytes(), nil
	}
	return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
}
