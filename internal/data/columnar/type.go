package columnar

// A Type holds what a file declares about a column, beyond the text of its values.
type Type struct {
	HasNulls    bool     // the format has a null, so a string such as NA need not stand for one
	Categorical bool     // the values are categories, even if they are numbers
	Classes     []string // the names of the values 0, 1, 2 and so on, or of those in its lists; may be nil
}
