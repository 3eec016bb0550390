package main

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/train"
)

// writeConfusion writes a confusion matrix as a table. Classes without a name are numbered.
func writeConfusion(out io.Writer, title string, rows [][]uint64, names []string) error {
	fmt.Fprintf(out, "%s (rows: true class, columns: predicted class)\n", title)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	name := func(i int) string { return choiceOf(i, 0, names).String() }
	for j := range rows {
		fmt.Fprintf(w, "\t%s", name(j))
	}
	fmt.Fprintln(w, "\t")
	for i, row := range rows {
		fmt.Fprint(w, name(i))
		for _, n := range row {
			fmt.Fprintf(w, "\t%d", n)
		}
		fmt.Fprintln(w, "\t")
	}
	return w.Flush()
}

// writeConfusions writes the confusion matrices of a history, which has those of the last epoch
// and of the best one.
func writeConfusions(out io.Writer, history []train.Epoch, names []string) error {
	for _, e := range history {
		if e.Confusion == nil {
			continue
		}
		title := fmt.Sprintf("validation samples after epoch %d", e.Epoch)
		if err := writeConfusion(out, title, e.Confusion, names); err != nil {
			return err
		}
	}
	return nil
}

// classMetrics are the metrics of one class, as in scikit-learn's classification_report.
type classMetrics struct {
	Class     int    `json:"class"`
	Name      string `json:"name,omitempty"`
	Samples   uint64 `json:"samples"`
	Precision real   `json:"precision"` // share of the samples with this prediction that are of the class
	Recall    real   `json:"recall"`    // share of the samples of the class with this prediction
	F1        real   `json:"f1_score"`  // harmonic mean of both
}

// metricsOf returns the per-class metrics of a confusion matrix. 0/0 is NaN, or 0 up to numerics version 3.
func metricsOf(rows [][]uint64, names []string, version int) []classMetrics {
	ratio := func(a, b float64) real {
		if b == 0 && numerics.Of(version) <= numerics.Second {
			return 0
		}
		return real(a / b)
	}
	all := make([]classMetrics, len(rows))
	for i, row := range rows {
		var samples, predicted uint64
		for j := range rows {
			samples += row[j]
			predicted += rows[j][i]
		}
		right := float64(row[i])
		all[i] = classMetrics{
			Class: i, Name: choiceOf(i, 0, names).Name, Samples: samples,
			Precision: ratio(right, float64(predicted)), Recall: ratio(right, float64(samples)), F1: ratio(2*right, float64(samples+predicted)),
		}
	}
	return all
}

// writeClassMetrics writes the per-class metrics as a table.
func writeClassMetrics(out io.Writer, all []classMetrics) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	text := func(x real) string { return metricText("%.4f", float64(x)) }
	fmt.Fprintln(w, "CLASS\tSAMPLES\tPRECISION\tRECALL\tF1 SCORE")
	for _, c := range all {
		fmt.Fprintf(w, "%v\t%d\t%s\t%s\t%s\n", choice{Class: c.Class, Name: c.Name}, c.Samples, text(c.Precision), text(c.Recall), text(c.F1))
	}
	return w.Flush()
}
