package dataset

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Preprocessing describes how raw input is converted to the model input x, and holds the class names. It is stored in checkpoints,
// so that inference needs neither the job nor the training data.
//
//	file, text, row ─► Preprocessing.Image, Text, Row ─► x ─► model ─► class id ─► ClassNames
//
// The resulting x is bit-identical to the corresponding sample of the dataset.
type Preprocessing struct {
	Input      []int       `json:"input"` // as in Info, like the other fields
	ClassNames []string    `json:"class_names,omitempty"`
	Preprocess *Preprocess `json:"preprocess,omitempty"`
	Inputs     []Part      `json:"inputs,omitempty"`
	Labels     []Label     `json:"labels,omitempty"` // one per output, if the model has several
	Sequence   bool        `json:"sequence,omitempty"`
}

// PreprocessingOf returns the preprocessing of a dataset, or nil if it has no raw input, class names or named parts.
func PreprocessingOf(info Info) *Preprocessing {
	if len(info.ClassNames) == 0 && info.Preprocess == nil && len(info.Inputs) == 0 && len(info.Labels) == 0 && !info.Sequence {
		return nil
	}
	if info.Texts() > 0 { // inference embeds one text at a time
		info.Input = info.Input[1:]
	}
	return &Preprocessing{Input: info.Input, ClassNames: info.ClassNames, Preprocess: info.Preprocess, Inputs: info.Inputs, Labels: info.Labels, Sequence: info.Sequence}
}

// Encode returns m as canonical JSON, or nil if m is nil.
func (m *Preprocessing) Encode() []byte {
	if m == nil {
		return nil
	}
	b, err := json.Marshal(m)
	if err != nil { // only for a NaN scale, which no dataset has
		panic(fmt.Sprintf("dataset: encode preprocessing: %v", err))
	}
	return b
}

// DecodePreprocessing is the inverse of [Preprocessing.Encode], and validates the result. An unknown field is an error, since it
// may be a step that this version does not implement.
func DecodePreprocessing(b []byte) (*Preprocessing, error) {
	if len(b) == 0 {
		return nil, nil
	}
	m := &Preprocessing{}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(m); err != nil {
		return nil, err
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, fmt.Errorf("offset %d: unexpected data after the JSON value", d.InputOffset())
	}
	return m, m.ready()
}

// ready validates decoded values.
func (m *Preprocessing) ready() error {
	info := Info{Input: m.Input, Target: 1, Classes: len(m.ClassNames), ClassNames: m.ClassNames, Inputs: m.Inputs, Labels: m.Labels}
	if len(m.Labels) > 0 {
		info.Target = 0
		for _, l := range m.Labels {
			info.Target += l.Len
		}
	}
	if _, err := (packMeta{Encoding: inFloats, Info: info}).payload(); err != nil {
		return err
	}
	return info.checkSteps(m.Preprocess)
}

// checkSteps validates decoded steps, and checks that they produce the samples that i describes. p may be nil.
func (i Info) checkSteps(p *Preprocess) error {
	if p == nil {
		return nil
	}
	if p.Array != nil {
		if err := i.checkArray(p.Array); err != nil || *p == (Preprocess{Array: p.Array}) {
			return err
		}
	}
	made, err := p.ready()
	if err == nil && made*max(1, i.Texts()) != i.InputLen() {
		err = fmt.Errorf("preprocessing produces %d values, but samples of shape %v have %d", made, i.Input, i.InputLen())
	}
	return err
}

// InputLen returns the length of x.
func (m *Preprocessing) InputLen() int { return Info{Input: m.Input}.InputLen() }

// Image fills x, of length InputLen, from the contents of an image file. It panics unless TakesImages is true.
func (m *Preprocessing) Image(file []byte, x []float32) error {
	return imagefile.Decode(m.imageSteps(), file, x)
}

// TakesImages reports whether a sample is a single image, which includes a table whose only feature is an image column.
func (m *Preprocessing) TakesImages() bool { return m != nil && m.imageSteps() != nil }

// BlendsImages reports whether transparent images are blended onto a background.
func (m *Preprocessing) BlendsImages() bool {
	steps := m.steps().Image
	if columns := m.tableImages(); len(columns) > 0 {
		steps = &columns[0].Steps
	}
	return steps != nil && steps.Transparency == picture.Blend
}

// imageSteps returns the image preprocessing, or nil if a sample is not a single image.
func (m *Preprocessing) imageSteps() *picture.Steps {
	if m.Preprocess == nil {
		return nil
	}
	if named := m.tableImages(); len(named) == 1 && len(tabular.Fields(m.Preprocess.Table)) == 1 {
		return &named[0].Steps
	}
	return m.Preprocess.Image
}

// tableImages returns the image columns of a table.
func (m *Preprocessing) tableImages() []tabular.PictureColumn {
	if m == nil || m.Preprocess == nil || m.Preprocess.Table == nil {
		return nil
	}
	return m.Preprocess.Table.Pictures
}

// TextFile fills x, of length InputLen, from the contents of a text file. It panics unless Preprocess.Text is set.
func (m *Preprocessing) TextFile(file []byte, x []float32) error {
	return m.EncodeTextFile(file, x, nil)
}

// EncodeTextFile is like TextFile, with the warnings of [Preprocessing.EncodeText].
func (m *Preprocessing) EncodeTextFile(file []byte, x []float32, warn func(column.Warning)) error {
	s, err := m.Preprocess.decode(file)
	if err != nil {
		return err
	}
	m.EncodeText(s, x, warn)
	return nil
}

// Text fills x, of length InputLen, with the token IDs of s. It panics unless Preprocess.Text is set.
func (m *Preprocessing) Text(s string, x []float32) { m.EncodeText(s, x, nil) }

// Words converts token IDs back to text, without padding, to show what the model sees. It panics unless Preprocess.Text is set.
func (m *Preprocessing) Words(x []float32) string {
	if !m.Preprocess.Embeds() {
		return m.Preprocess.Text.Decode(tabular.TokenIDs(x))
	}
	var texts []string // of a sample of Pairs
	for ids := range slices.Chunk(tabular.TokenIDs(x), m.Preprocess.Text.MaxLen) {
		texts = append(texts, m.Preprocess.Text.Decode(ids))
	}
	return strings.Join(slices.DeleteFunc(texts, func(s string) bool { return s == "" }), " | ")
}

// Known reports whether x contains at least one in-vocabulary word. It returns true for models that do not take text.
func (m *Preprocessing) Known(x []float32) bool {
	return m == nil || m.Preprocess == nil || m.Preprocess.Text == nil || m.Preprocess.Text.Knows(tabular.TokenIDs(x))
}

// Differences returns one line for each difference between m and other. here and there say where each comes from.
func (m *Preprocessing) Differences(here, there string, other *Preprocessing) (diff []string) {
	if m == nil || other == nil {
		if m != other {
			diff = append(diff, fmt.Sprintf("data: only one of %s and %s has preprocessing and class names", here, there))
		}
		return diff
	}
	for _, part := range []struct {
		what string
		a, b any
	}{
		{"input shape", m.Input, other.Input},
		{"class names", m.ClassNames, other.ClassNames},
		{"preprocessing", m.Preprocess, other.Preprocess},
		{"named inputs", m.Inputs, other.Inputs},
		{"output labels", m.Labels, other.Labels},
		{"per-step labels", m.Sequence, other.Sequence},
	} {
		wholeA, a := brief(part.a)
		wholeB, b := brief(part.b)
		if wholeA != wholeB {
			diff = append(diff, fmt.Sprintf("data: the %s: %s %s, %s %s", part.what, a, here, b, there))
		}
	}
	return diff
}

// shownBytes is the length to which a value, such as a vocabulary, is truncated in messages.
const shownBytes = 80

// brief returns the JSON of a value, in full and truncated for messages.
func brief(part any) (whole, shown string) {
	b, err := json.Marshal(part)
	if err != nil {
		b = []byte(err.Error())
	}
	if len(b) > shownBytes {
		return string(b), fmt.Sprintf("%s… (%d bytes)", bytes.ToValidUTF8(b[:shownBytes], nil), len(b))
	}
	return string(b), string(b)
}

// imageSteps returns the preprocessing that resizes image files to a shape with the default filter of an image folder. It returns
// nil if the shape is not that of an image.
func imageSteps(shape []int) *Preprocess {
	s := picture.Steps{Color: "gray", Filter: "bilinear"}
	switch {
	case len(shape) == 2, len(shape) == 3 && shape[2] == 1:
	case len(shape) == 3 && shape[2] == 3:
		s.Color = "rgb"
	default:
		return nil
	}
	s.Height, s.Width = shape[0], shape[1]
	if s.Validate() != nil {
		return nil
	}
	return &Preprocess{Image: &s}
}

// Preprocess holds the steps that convert raw input to x. Exactly one of Image, Text, Table and Windows is set,
// unless Array is set alone. Its JSON form is deterministic.
type Preprocess struct {
	Image *picture.Steps  `json:"image,omitempty"` // x is pixels/255
	Text  *text.Tokenizer `json:"text,omitempty"`  // x is a sequence of token IDs
	Table *Columns        `json:"table,omitempty"` // x holds the encoded features of a row

	Windows *Windows `json:"windows,omitempty"` // x is a window of tokens for a language model

	Array *Array `json:"array,omitempty"` // x is an array of numbers; set with Image if they are 8-bit pixels

	Encoding string `json:"encoding,omitempty"` // of text files that are not Unicode; if empty, it is detected for each file

	Prompts *Prompts `json:"prompts,omitempty"` // set with Text for an embedding model

	Target *Column `json:"target,omitempty"` // regression or multi-label target, if Text is set; see [Preprocess.TargetColumns]
}

// decode returns the text of a file.
func (p *Preprocess) decode(file []byte) (string, error) {
	if p.Text.Unicode == "" {
		return text.Clean(file) // numerics version 2
	}
	return source.DecodeText(file, p.Encoding)
}

// ready validates decoded steps and returns the length of x.
func (p *Preprocess) ready() (length int, err error) {
	given := slices.DeleteFunc([]bool{p.Image != nil, p.Text != nil, p.Table != nil, p.Windows != nil}, func(set bool) bool { return !set })
	switch {
	case len(given) != 1:
		return 0, fmt.Errorf("preprocess: exactly one of image, text, table and windows must be set, got %d", len(given))
	case p.Image != nil:
		return p.Image.Len(), p.Image.Validate()
	case p.Text != nil:
		return p.Text.MaxLen, cmp.Or(p.Text.Ready(), tabular.ValidateColumns(p.TargetColumns()))
	case p.Table != nil:
		return p.Table.Len(), tabular.Validate(p.Table)
	}
	return p.Windows.Length, p.Windows.validate()
}
