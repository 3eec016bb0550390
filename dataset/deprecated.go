package dataset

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
