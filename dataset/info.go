package dataset

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// Info describes the samples of a dataset. Its slices are shared and must not be modified.
type Info struct {
	Name       string      `json:"name"`                  // for messages; not part of the fingerprint or of checkpoints
	Input      []int       `json:"input"`                 // shape of one sample's x, such as [28 28]
	Target     int         `json:"target"`                // length of one sample's y
	Classes    int         `json:"classes"`               // number of classes, for a class ID in y[0] or a one-hot y; 0 for regression
	ClassNames []string    `json:"class_names,omitempty"` // one per class, or empty; not part of the fingerprint
	Preprocess *Preprocess `json:"preprocess,omitempty"`  // how raw input is converted to x; nil if there is no raw input

	// Sequence reports that y holds one class ID per time step: Target IDs, each less than Classes.
	Sequence bool `json:"sequence,omitempty"`
	// Padded reports that sequences of tokens are filled with [Padding], which the model's embeddings mask. If Sequence is set, time steps
	// with this label are ignored, and the loss of a batch is the weighted mean of its samples' losses.
	Padded bool `json:"padded,omitempty"`
	// Longest, if not 0, is an index from which on every x has only [Padding]. Memory is planned for it; it is not part of the fingerprint.
	Longest int `json:"longest,omitempty"`
	// Prefixes, if not 0, says that every x begins with one of so many sequences of tokens without labels, such as system prompts, and has
	// at most LongestSuffix tokens after it. Like Longest, they serve only to plan memory.
	Prefixes      int `json:"prefixes,omitempty"`
	LongestSuffix int `json:"longest_suffix,omitempty"`

	Inputs []Part  `json:"inputs,omitempty"` // consecutive parts of x, which layers select by name; nil if x is a single input
	Labels []Label `json:"labels,omitempty"` // consecutive parts of y, if it mixes class and regression targets; Classes is then 0
}

// Padding is the value of x and y where a padded sequence has no token or no label.
const Padding = -1

// SkipsSteps reports whether time steps may have the label [Padding]. The weight of a sample is then its number of other labels.
func (i Info) SkipsSteps() bool { return i.Padded && i.Sequence || i.Tagged() }

// InputLen returns the length of one sample's x, the product of Input.
func (i Info) InputLen() int { return ndarray.Size(i.Input) }

// validate checks that the fields are consistent.
func (i Info) validate() error {
	if len(i.Input) == 0 {
		return errors.New("input shape is empty")
	}
	for axis, d := range i.Input {
		if d < 1 {
			return fmt.Errorf("input shape %v: axis %d is %d, want at least 1", i.Input, axis, d)
		}
	}
	switch {
	case i.Target < 1:
		return fmt.Errorf("target length is %d, want at least 1", i.Target)
	case i.Classes < 0:
		return fmt.Errorf("classes is %d, want at least 0", i.Classes)
	case i.Sequence && i.Classes < 2:
		return fmt.Errorf("classes is %d, want at least 2 for per-step class ids", i.Classes)
	case i.Classes > 0 && i.Target != 1 && i.Target != i.Classes && !i.Sequence:
		return fmt.Errorf("target length is %d, want 1 (a class id) or %d (one-hot)", i.Target, i.Classes)
	case len(i.ClassNames) != 0 && len(i.ClassNames) != i.Classes:
		return fmt.Errorf("got %d class names for %d classes, expected one per class", len(i.ClassNames), i.Classes)
	}
	return i.validateParts()
}

// validateParts checks that the parts add up to x and y.
func (i Info) validateParts() error {
	inputs, labels := 0, 0
	for _, p := range i.Inputs {
		if p.Name == "" || len(p.Shape) == 0 || slices.Min(p.Shape) < 1 {
			return fmt.Errorf("input %q has shape %v, expected a name and dimensions of at least 1", p.Name, p.Shape)
		}
		inputs += p.Len()
	}
	for _, l := range i.Labels {
		lenFits := l.Classes == 0 || l.Len == 1 || l.Len == l.Classes || l.Sequence
		namesFit := len(l.ClassNames) == 0 || len(l.ClassNames) == l.Classes
		if l.Len < 1 || l.Classes < 0 || !lenFits || !namesFit {
			return fmt.Errorf("label %q is inconsistent: %d values, %d classes and %d class names", l.Name, l.Len, l.Classes, len(l.ClassNames))
		}
		labels += l.Len
	}
	if len(i.Inputs) > 0 && inputs != i.InputLen() || len(i.Labels) > 0 && labels != i.Target {
		return fmt.Errorf("got %d input values and %d label values, want %d and %d", inputs, labels, i.InputLen(), i.Target)
	}
	return nil
}

// checkTarget returns an error if y has a value that is not finite or a class ID that is out of range.
func (i *Info) checkTarget(y []float32) error {
	if err := checkFinite("target", y); err != nil || i.Classes == 0 || i.Target != 1 && !i.Sequence {
		return err
	}
	for _, c := range y {
		if !isClass(c, i.Classes) && !(c == Padding && i.SkipsSteps()) {
			return fmt.Errorf("class id is %v, want an integer from 0 to %d", c, i.Classes-1)
		}
	}
	return nil
}

// Part is a named part of a sample's x.
type Part struct {
	Name  string `json:"name"`
	Shape []int  `json:"shape"`
}

// Len returns the number of values in the part.
func (p Part) Len() int { return Info{Input: p.Shape}.InputLen() }

// ClassOf returns the class of a target y, which is a class ID or a one-hot vector. ok is false for regression targets, sequences
// and invalid class IDs.
func (i Info) ClassOf(y []float32) (class int, ok bool) {
	switch {
	case i.Classes == 0 || i.Sequence:
		return 0, false
	case i.Target == 1:
		return int(y[0]), isClass(y[0], i.Classes)
	}
	for c, v := range y {
		if v > y[class] {
			class = c
		}
	}
	return class, true
}

// ClassName returns the name of a class, or its id if it has none.
func (i Info) ClassName(class int) string {
	if class < len(i.ClassNames) {
		return i.ClassNames[class]
	}
	return fmt.Sprint(class)
}

// Images returns the shape and number of the images at the start of x. For a table with image columns, there is one per column.
// For [Arrays] it returns the first input, and for any other dataset all of x, whether or not that is an image.
func (i Info) Images() (shape []int, n int) {
	if p := i.Preprocess; p != nil && p.Table != nil && len(p.Table.Pictures) > 0 && len(i.Inputs) > 0 {
		return i.Inputs[0].Shape, len(p.Table.Pictures)
	}
	if i.Preprocess == nil && len(i.Inputs) > 0 && len(i.Input) == 1 {
		return i.Inputs[0].Shape, 1
	}
	return i.Input, 1
}

// IDs returns the range x[lo:hi] that holds the indices of a table's ID columns, which is its input "ids". Each index
// is less than bins. All results are 0 for a dataset without ID columns.
func (i Info) IDs() (lo, hi, bins int) {
	if i.Preprocess == nil || i.Preprocess.Table == nil || len(i.Preprocess.Table.IDs) == 0 {
		return 0, 0, 0
	}
	t := i.Preprocess.Table
	hi = t.Len() - (&Columns{Columns: t.Columns}).Len()
	return hi - len(t.IDs), hi, t.IDBins
}

// checkFinite returns an error if v has a NaN or an infinity. what is "input" or "target".
func checkFinite(what string, v []float32) error {
	if len(v) > 16 && kernel.MaxExponent(v) < 255 {
		return nil
	}
	for i, f := range v {
		if math.Float32bits(f)&exponentMask == exponentMask {
			return fmt.Errorf("%s %d is %v, want a finite number", what, i, f)
		}
	}
	return nil
}

// exponentMask is the exponent mask of float32. All of its bits are set in infinities and NaNs.
const exponentMask = 0x7f800000

// isClass reports whether v is an integer in [0, classes).
func isClass(v float32, classes int) bool {
	return v >= 0 && float64(v) < float64(classes) && v == float32(math.Floor(float64(v)))
}
