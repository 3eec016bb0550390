// Package tabular converts the rows of a table to samples. [Fit] infers the column types and computes a [Transform] from the training
// rows, and an [Encoder] applies the transform to any row, in training and in inference. Package source reads the rows, and package
// internal/data/column parses their fields.
package tabular

import (
	"cmp"

	"github.com/dlnode/dlnode/internal/data/source"
)

// Table examines the columns of records.
type Table struct{ *source.Records }

// ImageDir returns the base directory of a row's image paths: dir, or the directory of the row's file if dir is empty.
func (g Table) ImageDir(dir string, row int) string { return cmp.Or(dir, g.Dir(row)) }

// rowsPerTask is the number of rows per parallel task.
const rowsPerTask = 1 << 13
