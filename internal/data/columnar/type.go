package columnar

import "fmt"

// A Type holds what a file declares about a column, beyond the text of its values.
type Type struct {
	HasNulls    bool     // the format has a null, so a string such as NA need not stand for one
	Categorical bool     // the values are categories, even if they are numbers
	Classes     []string // the names of the values 0, 1, 2 and so on, or of those in its lists; may be nil
	Strings     bool     // the values are strings, so 1.1 and 1.10 differ
	Codes       bool     // a survey has found such a pair
	FloatBits   int      // 32 or 64 for floating-point numbers, otherwise 0
	Zone        string   // the time zone of timestamps, such as Asia/Tokyo or +09:00; may be empty
	RowIndex    bool     // the column is an unnamed level of the index of a pandas DataFrame
	Unsupported string   // names a type that cannot be read, such as GEOMETRY; all fields are then empty
}

// Check returns an error if the named column cannot be read.
func (t Type) Check(name string) error {
	if t.Unsupported == "" {
		return nil
	}
	const text = "column %s cannot be read: the type %s is not supported (convert the column, or add it to ignore)"
	return fmt.Errorf(text, name, t.Unsupported)
}
