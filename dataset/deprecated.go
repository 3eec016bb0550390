package dataset

import "github.com/dlnode/dlnode/internal/data/trait"

// Meaning is the former name of Preprocessing.
//
// Deprecated: use Preprocessing.
type Meaning = Preprocessing

// MeaningOf is the former name of PreprocessingOf.
//
// Deprecated: use PreprocessingOf.
func MeaningOf(info Info) *Preprocessing { return PreprocessingOf(info) }

// DecodeMeaning is the former name of DecodePreprocessing.
//
// Deprecated: use DecodePreprocessing.
func DecodeMeaning(b []byte) (*Preprocessing, error) { return DecodePreprocessing(b) }

// TraitsOf returns what the other packages of this module know about a kind of data. The fields of its result may
// change between releases.
//
// Deprecated: use Describe.
func TraitsOf(spec any) trait.Set { return traitsOf(spec) }
