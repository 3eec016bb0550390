package columnar

// A Selection tells the reader of a file what its caller needs.
type Selection struct {
	Skips   func(column string) bool // the columns of Parquet that are not decoded, and so are empty; may be nil
	Keys    []string                 // of JSON, which a stream reads even if its first block lacks them
	AllRows bool                     // a row of nulls is a row in every numerics version

	NoFloats bool // the floating-point columns of a whole Parquet file are skipped too
}
