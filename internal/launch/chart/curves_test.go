package chart

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// runWith returns a run of one epoch with some scalars.
func runWith(scalars ...string) *observe.Run {
	values := map[string]train.Number{}
	for _, name := range scalars {
		values[name] = 1
	}
	return &observe.Run{Scalars: scalars, Epochs: []observe.Epoch{{Number: 1, Values: values}}}
}

func TestALogOfAThousandValuesGivesASmallFigure(t *testing.T) {
	t.Parallel()
	scalars := []string{"loss"}
	for i := range 1000 {
		scalars = append(scalars, fmt.Sprintf("histogram[%d]", i))
	}
	runs := []*observe.Run{runWith(append(scalars, "recall")...)}
	names, omitted := drawnScalars(runs)
	if !slices.Equal(names[:3], []string{"loss", "recall", "histogram[0]"}) || len(names)+omitted != 1002 {
		t.Errorf("drawn are %q, and %d are omitted", names, omitted)
	}
	figure, err := Curves(runs)
	if err != nil {
		t.Fatal(err)
	}
	if figure.height > 9*panelHeight {
		t.Errorf("the figure is %v points high", figure.height)
	}
}

func TestTwoNamesOfAMetricShareAPanel(t *testing.T) {
	t.Parallel()
	translated, traced := runWith("mean_absolute_error"), runWith("error")
	traced.Legend = &legend.Legend{Metrics: []legend.Metric{{Scalar: "error", Name: "mean_absolute_error"}}}
	figure, err := Curves([]*observe.Run{translated, traced})
	if err != nil {
		t.Fatal(err)
	}
	if figure.height > 2*panelHeight { // the metric and the learning rate are in one row
		t.Errorf("the figure is %v points high", figure.height)
	}
}
