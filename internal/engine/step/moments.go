package step

import (
	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/nn"
)

// moments describes how Adam's second moments are sent in rounds. That of a matrix is factored into its row and column sums, as in
// Adafactor (Shazeer and Stern 2018, section 3):
//
//	v[i,j] ≈ rows[i] · columns[j] / Σ rows
//
// These factors follow the parameters in the summed vector.
type moments []moment

// moment is the second moment of a trainable tensor, viewed as a matrix whose columns are the last axis.
type moment struct {
	nn.Tensor
	rows, columns int // rows is 0 for a vector, which is not factored
	at            int // offset of the factors in the summed vector: column sums, then row sums
}

func momentsOf(m *nn.Model) (all moments) {
	at := m.NumParams()
	for _, t := range m.Tensors() {
		if t.Use != nn.Weight || t.Len == 0 {
			continue
		}
		x := moment{Tensor: t, columns: t.Len, at: at}
		if n := len(t.Shape); n > 1 && 1 < t.Shape[n-1] && t.Shape[n-1] < t.Len {
			x.rows, x.columns = t.Len/t.Shape[n-1], t.Shape[n-1]
		}
		all = append(all, x)
		at += x.columns + x.rows
	}
	return all
}

// windows returns the range of each tensor's factors in the summed vector.
func (all moments) windows() (windows []exact.Window) {
	for _, m := range all {
		windows = append(windows, exact.Window{Lo: m.at, Hi: m.at + m.columns + m.rows})
	}
	return windows
}

// of returns the tensor's part of second, and its factors in summed.
func (m *moment) of(second, summed []float32) (v, columns, rows []float32) {
	return second[m.Off:][:m.Len], summed[m.at:][:m.columns], summed[m.at+m.columns:][:m.rows]
}

// factor writes the factors of second to their place in summed.
func (all moments) factor(summed, second []float32, parallel ParallelFor) {
	parallel(len(all), func(i int) {
		v, columns, rows := all[i].of(second, summed)
		kernel.SumRows(columns, v, false)
		for r := range rows {
			rows[r] = kernel.Sum(v[r*len(columns):][:len(columns)])
		}
	})
}

// rebuild sets second to the product of the factors in summed.
func (all moments) rebuild(second, summed []float32, parallel ParallelFor) {
	parallel(len(all), func(i int) {
		v, columns, rows := all[i].of(second, summed)
		total := 0.0
		for _, x := range rows {
			total += float64(x)
		}
		switch {
		case len(rows) == 0:
			copy(v, columns)
		case total == 0:
			clear(v)
		default:
			for r, x := range rows {
				kernel.Scale(v[r*len(columns):][:len(columns)], columns, float32(float64(x)/total))
			}
		}
	})
}
