// Package trait holds what a kind of data tells the packages above dataset about itself, so that they need not know its type.
package trait

import (
	"path/filepath"
	"reflect"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// Paths returns the files, directories, patterns and URLs from which a spec reads its records. spec may be nil.
func Paths(spec any) (all []string) {
	v := reflect.Indirect(reflect.ValueOf(spec))
	if v.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(v.Type()) {
		isPath := f.Tag.Get("json") == "-" && f.Type.Kind() == reflect.String // a job's canonical form has no paths
		if isPath && f.Name != "Tokenizer" && !v.FieldByIndex(f.Index).IsZero() {
			all = append(all, v.FieldByIndex(f.Index).String())
		}
	}
	return all
}

// Samples says what a sample is. The value names such data in messages.
type Samples string

// The values of Samples. Packed and generated data has the zero value.
const (
	Arrays Samples = "arrays"
	Rows   Samples = "a table"
	Images Samples = "images"
	Texts  Samples = "labeled texts"
	Pairs  Samples = "pairs of texts"
	Tagged Samples = "texts with entities"
	Chats  Samples = "chats"
	Corpus Samples = "unlabeled text"
)

// A Set holds the traits of one spec. Its pointers refer to the fields of that spec, and are nil for the fields that the spec lacks.
type Set struct {
	Samples Samples
	Length  *int          // tokens per text; set for Pairs, Tagged, Chats and Corpus
	Text    *text.Options // set for Texts, and for Rows that have text_options
	Resize  *Resize       // set for the kinds that may read image files
	Prompt  string        // the value of --prompt that the spec corresponds to
	Format  Format        // of the files for inference, if the kind reads them itself

	TestSplit *float64 // the job field "test_split"

	StandardizesTargets bool // regression targets get the mean 0

	// Periods is nil unless the spec has periods. It is given a dataset.Env.
	Periods func(env any) (supply.Log, error)

	// Fields returns the data section of a first job. published says that a published model provides the preprocessing.
	Fields func(published bool) Fields
}

// of is the function that package dataset has registered.
var of = func(any) Set { return Set{} }

// Register sets the function behind [Of]. Package dataset calls it when it is initialized, so that it need not export
// a function for this module's own use.
func Register(traitsOf func(spec any) Set) { of = traitsOf }

// Of returns the traits of a spec of package dataset, and the zero Set for any other value.
func Of(spec any) Set { return of(spec) }

// Resize points to the fields of a spec that say how its images are resized.
type Resize struct {
	Size                    *[]int
	Filter, Color, Rounding *string
	Transparency            *string
	CropPct                 *float64
}

// A Format is a file format with unlabeled samples.
type Format struct {
	Name, Noun string   // for messages, as in "npy" and "NumPy arrays"
	Extensions []string // in lower case
	Scaling    string   // says how Read changes the values of a file, if it does
	// Read calls use with each input in a file, before its normalization. invalid says why x is not a valid input.
	// use may keep x.
	Read func(path string, use func(i int, shape []int, x []float64, invalid error) error) error
}

// A Field is a line in a job. Without a Key, the line has only the Comment.
type Field struct {
	Key     string
	Value   any // a string, a Boolean, a number, a list of strings or integers, or nested Fields or a list of them
	Comment string
}

// Fields is a section of a job.
type Fields []Field

// Add appends a field, unless its value is empty or 0.
func (f *Fields) Add(key string, value any, comment string) {
	if value == false || !reflect.ValueOf(value).IsZero() {
		*f = append(*f, Field{key, value, comment})
	}
}

// Suggest appends a field that is commented out.
func (f *Fields) Suggest(line string) { *f = append(*f, Field{Comment: line}) }

// Path begins a section with the field path. It writes slashes, which every system reads.
func Path(path string) Fields { return Fields{{Key: "path", Value: filepath.ToSlash(path)}} }
