package dataset

import (
	"errors"
	"fmt"
)

// Number is the type of a feature or a target in [FromSlices].
type Number interface {
	~float32 | ~float64 | ~int | ~int32 | ~int64 | ~uint8
}

// Matrix is a table of numbers. The matrices and vectors of gonum's package mat implement it.
type Matrix interface {
	// Dims returns the numbers of rows and columns.
	Dims() (rows, columns int)
	// At returns the element in row i and column j.
	At(i, j int) float64
}

// FromSlices returns a dataset whose sample i has the features x[i] and the target y[i]. For classification, classes is
// the number of classes, and a target is a class ID from 0 to classes-1. For regression, classes is 0.
//
//	data, err := dataset.FromSlices([][]float64{{0, 0}, {0, 1}, {1, 0}, {1, 1}}, []int{0, 1, 1, 0}, 2)
//
// The values are copied as float32, and are neither normalized nor reordered. A validation split takes the last
// samples, so shuffle data that is sorted. For samples with several axes, such as images, use [NewMemory].
func FromSlices[X, Y Number](x [][]X, y []Y, classes int) (*Memory, error) {
	features := funcMatrix{rows: len(x), at: func(i, j int) float64 { return float64(x[i][j]) }}
	for i, row := range x {
		if len(row) != len(x[0]) {
			return nil, fmt.Errorf("dataset: row %d of x has %d values, but row 0 has %d", i, len(row), len(x[0]))
		}
		features.columns = len(row)
	}
	targets := funcMatrix{rows: len(y), columns: 1, at: func(i, _ int) float64 { return float64(y[i]) }}
	return FromMatrix(features, targets, classes)
}

// FromMatrix is like [FromSlices] for matrices with a row for each sample, such as a *mat.Dense and a *mat.VecDense of
// gonum. y has one column of class IDs, a column for each class (one-hot), or a column for each regression target.
func FromMatrix(x, y Matrix, classes int) (*Memory, error) {
	if x == nil || y == nil {
		return nil, errors.New("dataset: x and y must not be nil")
	}
	samples, features := x.Dims()
	labels, targets := y.Dims()
	if samples != labels || samples == 0 {
		return nil, fmt.Errorf("dataset: x has %d rows and y has %d, want the same number above 0", samples, labels)
	}
	info := Info{Name: "in memory", Input: []int{features}, Target: targets, Classes: classes}
	return NewMemory(info, nil, rowMajor(x), rowMajor(y))
}

func rowMajor(m Matrix) []float32 {
	rows, columns := m.Dims()
	values := make([]float32, 0, rows*columns)
	for i := range rows {
		for j := range columns {
			values = append(values, float32(m.At(i, j)))
		}
	}
	return values
}

// funcMatrix is a Matrix whose elements come from a function.
type funcMatrix struct {
	rows, columns int
	at            func(i, j int) float64
}

func (m funcMatrix) Dims() (rows, columns int) { return m.rows, m.columns }
func (m funcMatrix) At(i, j int) float64       { return m.at(i, j) }
