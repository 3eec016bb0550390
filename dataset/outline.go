package dataset

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// Outline is a summary of a dataset. Nodes exchange outlines to report how their data differ.
type Outline struct {
	Name        string
	Samples     int
	Input       []int
	Target      int
	Classes     int
	Weighted    bool
	Fingerprint [sha256.Size]byte
	Marks       *Marks `json:",omitempty"` // nil if the dataset is not packed
}

// Marks are checksums of equal-sized groups of blocks, used to locate a difference between packed datasets.
type Marks struct {
	Encoding string
	PerBlock int      // records per block
	Each     int      // blocks per group
	Sums     [][]byte // for each group, a prefix of the SHA-256 of its block checksums
}

const (
	maxMarks  = 1024
	markBytes = 8
)

// OutlineOf returns the outline of a dataset. It reads no samples beyond those that Fingerprint does.
func OutlineOf(d Dataset) Outline {
	d = baseOf(d)
	info := d.Info()
	o := Outline{
		Name: info.Name, Samples: d.Len(), Input: info.Input, Target: info.Target, Classes: info.Classes,
		Weighted: Weights(d) != nil, Fingerprint: d.Fingerprint(),
	}
	if p, ok := d.(*packed); ok {
		o.Marks = marksOf(p)
	}
	return o
}

func marksOf(d *packed) *Marks {
	x := d.r.Index()
	m := &Marks{Encoding: string(d.Encoding), PerBlock: x.PerBlock, Each: (len(x.Blocks)-1)/maxMarks + 1}
	for all := range slices.Chunk(x.Blocks, m.Each) {
		h := sha256.New()
		for _, sum := range all {
			h.Write(sum[:])
		}
		m.Sums = append(m.Sums, h.Sum(nil)[:markBytes])
	}
	return m
}

// Differences returns one line for each difference between o and other. here and there name the two nodes.
func (o Outline) Differences(here, there string, other Outline) (diff []string) {
	compare := func(what string, a, b any) {
		if a, b := fmt.Sprint(a), fmt.Sprint(b); a != b {
			diff = append(diff, fmt.Sprintf("data: %s %s on %s, %s on %s", what, a, here, b, there))
		}
	}
	compare("name", diag.DataName(o.Name), diag.DataName(other.Name))
	compare("samples", o.Samples, other.Samples)
	compare("input shape", o.Input, other.Input)
	compare("target length", o.Target, other.Target)
	compare("classes", o.Classes, other.Classes)
	compare("sample weights", o.Weighted, other.Weighted)
	if o.Fingerprint == other.Fingerprint {
		return diff
	}
	if lo, hi, ok := o.firstDifference(other); ok {
		return append(diff, fmt.Sprintf("data: the first difference is in records %d to %d", lo, hi))
	}
	return append(diff, fmt.Sprintf("data: content %x on %s, %x on %s", o.Fingerprint[:4], here, other.Fingerprint[:4], there))
}

// firstDifference returns the record range of the first group that differs, if both datasets are grouped alike.
func (o Outline) firstDifference(other Outline) (lo, hi int, ok bool) {
	a, b := o.Marks, other.Marks
	alike := a != nil && b != nil && a.Encoding == b.Encoding && a.PerBlock == b.PerBlock && a.Each == b.Each
	if !alike || a.Each < 1 || a.PerBlock < 1 {
		return 0, 0, false
	}
	n := min(len(a.Sums), len(b.Sums))
	for i := range n {
		if !slices.Equal(a.Sums[i], b.Sums[i]) {
			each := a.Each * a.PerBlock
			return i * each, min((i+1)*each, max(o.Samples, other.Samples)) - 1, true
		}
	}
	return 0, 0, false
}
