package dataset

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
)

// Label describes a part of a sample's y, such as one target column of a table.
type Label struct {
	Name       string   `json:"name"`                  // column name; may be empty
	Len        int      `json:"len"`                   // number of values in y: 1 for a number or a class ID, Classes for a one-hot vector
	Classes    int      `json:"classes,omitempty"`     // 0 for regression
	ClassNames []string `json:"class_names,omitempty"` // one per class, or empty
	Sequence   bool     `json:"sequence,omitempty"`    // as in Info
}

// LabelParts returns the parts of y: Labels if that is set, else the regression targets of a table, else all of y as one unnamed
// part.
func (i Info) LabelParts() (all []Label) {
	if len(i.Labels) > 0 {
		return i.Labels
	}
	if targets := i.Preprocess.TargetColumns(); i.Classes == 0 && len(targets) == i.Target {
		return mapped(targets, func(c Column) Label { return Label{Name: c.Name, Len: 1} })
	}
	return []Label{{Len: i.Target, Classes: i.Classes, ClassNames: i.ClassNames, Sequence: i.Sequence}}
}

// ForOutputs returns a copy of i that describes the labels as data files store them, given the label of each model output: each
// column occurs once, and classes are IDs rather than one-hot vectors.
func (i Info) ForOutputs(labels []Label) Info {
	i.Labels, i.Target, i.Classes, i.ClassNames, i.Sequence = nil, 0, 0, nil, false
	for _, l := range labels {
		if slices.ContainsFunc(i.Labels, func(other Label) bool { return other.Name == l.Name }) {
			continue
		}
		if l.Classes > 0 && !l.Sequence {
			l.Len = 1
		}
		i.Labels = append(i.Labels, l)
		i.Target += l.Len
	}
	if len(i.Labels) == 1 { // it is the whole label
		i.Classes, i.ClassNames, i.Sequence, i.Labels = i.Labels[0].Classes, i.Labels[0].ClassNames, i.Labels[0].Sequence, nil
	}
	return i
}

// SameColumn reports whether two names refer to the same target column: case is ignored, and sale_price matches Sale Price.
func SameColumn(a, b string) bool { return match.SameColumn(a, b) }

// Wanted selects the label that a model output is trained on.
type Wanted struct {
	Label  string // name of the part of y
	OneHot bool   // encode a class ID as a one-hot vector
}

// Relabel returns a view of d whose y is the concatenation of the labels that the outputs select. If d has a single label, every
// output gets it. It returns an error if a label does not exist.
func Relabel(d Dataset, outputs []Wanted) (Dataset, error) {
	if r, ok := d.(*relabeled); ok && !r.oneHot {
		d = r.base
	}
	info := d.Info()
	have := info.LabelParts()
	r := &relabeled{view: view{d, 0, d.Len()}, width: info.Target}
	info.Target, info.Classes, info.ClassNames, info.Labels, info.Sequence = 0, 0, nil, nil, false
	for _, o := range outputs {
		part, at, err := find(have, o.Label)
		if err != nil {
			return nil, err
		}
		r.from = append(r.from, picked{at: at, len: part.Len})
		if o.OneHot && part.Classes > 0 && part.Len == 1 && !part.Sequence {
			part.Len = part.Classes
			r.from[len(r.from)-1].classes = part.Classes
		}
		info.Labels = append(info.Labels, part)
		info.Target += part.Len
	}
	r.info = info
	return r, nil
}

// find returns the named part of y and its offset.
func find(parts []Label, name string) (part Label, at int, err error) {
	if len(parts) == 1 {
		return parts[0], 0, nil
	}
	var names []string
	for _, p := range parts {
		if SameColumn(p.Name, name) {
			return p, at, nil
		}
		names = append(names, p.Name)
		at += p.Len
	}
	return part, 0, fmt.Errorf("the dataset has no label %q (expected one of %s)", name, diag.List(names))
}

// relabeled is the view that Relabel and OneHot return.
type relabeled struct {
	view
	info   Info
	width  int      // length of the base's y
	from   []picked // one per output
	oneHot bool     // it is from OneHot
}

func (r *relabeled) Info() Info { return r.info }

// picked is a part of the base's y. Its fields are hashed into the fingerprint.
type picked struct {
	at, len int
	classes int // to one-hot encode a class ID with; 0 copies the values
}

func (r *relabeled) Read(i int, x, y []float32) (uint64, error) {
	return r.readContext(context.Background(), i, x, y)
}

func (r *relabeled) readContext(ctx context.Context, i int, x, y []float32) (uint64, error) {
	if len(y) != r.info.Target {
		panic(fmt.Sprintf("dataset: Read into y[%d], want y[%d]", len(y), r.info.Target))
	}
	label := y[:1] // a single value for a single output is converted in place
	if r.width > 1 || len(r.from) > 1 {
		label = make([]float32, r.width)
	}
	id, err := ReadContext(ctx, r.base, i, x, label)
	if err != nil {
		return 0, err
	}
	for _, p := range r.from {
		if p.classes == 0 {
			y = y[copy(y, label[p.at:p.at+p.len]):]
			continue
		}
		class := label[p.at]
		if !isClass(class, p.classes) {
			return 0, fmt.Errorf("dataset %s: sample %d: class id is %v, want 0 to %d",
				diag.DataName(r.info.Name), i, class, p.classes-1)
		}
		clear(y[:p.classes])
		y[int(class)] = 1
		y = y[p.classes:]
	}
	return id, nil
}

// Fingerprint is derived from the base's and from the selected labels.
func (r *relabeled) Fingerprint() [sha256.Size]byte {
	base := r.base.Fingerprint()
	if r.oneHot {
		return sha256.Sum256(append([]byte("dlnode one-hot 1\n"), base[:]...))
	}
	return sha256.Sum256(fmt.Appendf(nil, "dlnode labels 1\n%x\n%v", base, r.from))
}

// OneHot returns a view of d with one-hot encoded labels. It panics unless each sample has a single class ID.
func OneHot(d Dataset) Dataset {
	info := d.Info()
	if info.Classes < 1 || info.Target != 1 || info.Sequence {
		panic(fmt.Sprintf("dataset: OneHot of %s, which has %d classes and a target of %d values",
			info.Name, info.Classes, info.Target))
	}
	info.Target = info.Classes
	return &relabeled{view: view{d, 0, d.Len()}, info: info, width: 1, from: []picked{{len: 1, classes: info.Classes}}, oneHot: true}
}

// baseOf returns the dataset that OneHot or Relabel was called with.
func baseOf(d Dataset) Dataset {
	if r, ok := d.(*relabeled); ok {
		return r.base
	}
	return d
}
