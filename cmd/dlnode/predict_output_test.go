package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/format/cell"
)

func TestCSVCellsAreNoFormulas(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "N17": "N17", "007": "007", "a=b": "a=b", "it's": "it's", "-": "-",
		"-1.5": "-1.5", "+3": "+3", "-1e-7": "-1e-7", "-.5": "-.5", "-5%": "-5%", "-1,5": `"-1,5"`,
		"=1+1": "'=1+1", "-1+1": "'-1+1", "+49 171": "'+49 171", "@SUM(A1)": "'@SUM(A1)", "-e5": "'-e5", "＝1": "'＝1",
		" =A1": "' =A1", "\t=A1": "\"'\t=A1\"", `=T("a")`: `"'=T(""a"")"`, "a;=A1": `"a;=A1"`, "a\nb": "\"a\nb\"",
	} {
		if got := string(cell.AppendCell(nil, text)); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestEveryFormatNamesItsResults(t *testing.T) {
	no, yes := infer.Class{ID: 0, Name: "no", Probability: 0.25}, infer.Class{ID: 1, Name: "=yes", Probability: 0.75}
	classes := infer.Output{Layer: "sold", Values: []float32{0.75}, Classes: []infer.Class{yes, no}}
	labels := infer.Output{Values: []float32{0.25, 0.75}, Names: []string{"no", "=yes"}, Labels: []infer.Class{no, yes}}
	for _, c := range []struct {
		infer.Prediction
		table, csv, json string // without the origin
	}{
		{
			infer.Prediction{Output: infer.Output{Values: []float32{1900000, -0.5}, Names: []string{"price", "age"}}},
			"PRICE AGE | 1.9e+06 -0.5", "predicted_price,predicted_age | 1900000,-0.5",
			`"output":[1900000,-0.5],"targets":{"age":-0.5,"price":1900000}`,
		},
		{
			infer.Prediction{Output: infer.Output{
				Layer: "at", Values: []float32{1.7e9}, Values64: []float64{1700000003.5},
			}},
			"OUTPUT | 1700000003.5", "predicted_at | 1700000003.5", `"output":[1700000003.5]`,
		},
		{
			infer.Prediction{Output: labels},
			"LABELS | no 0.2500, =yes 0.7500", `predicted_labels,probability_no,probability_=yes | "no;=yes",0.25,0.75`,
			`"labels":[{"class":0,"name":"no","probability":0.25},{"class":1,"name":"=yes","probability":0.75}],"output":[0.25,0.75],"targets":{"=yes":0.75,"no":0.25}`,
		},
		{
			infer.Prediction{Output: infer.Output{Values: []float32{0, 0}, Labels: []infer.Class{}}},
			"OUTPUT | 0 0", "predicted_labels,probability_0,probability_1 | ,0,0", `"labels":[],"output":[0,0]`,
		},
		{
			infer.Prediction{Output: infer.Output{Values: []float32{3, 0.75}}, Outputs: []infer.Output{{Layer: "price", Values: []float32{3}}, classes}},
			"PRICE SOLD | 3 =yes 0.7500, no 0.2500", "predicted_price,predicted_sold,probability_sold_no,probability_sold_=yes | 3,'=yes,0.25,0.75", "",
		},
	} {
		c.File, c.Line, c.Kept = "f", 2, []string{"a\tb"}
		head, row, _ := strings.Cut(c.table, " | ")
		if got := written(t, "table", c.Prediction); strings.Join(strings.Fields(got), " ") != "FILE SAMPLE LINE "+head+" f 0 a b "+row {
			t.Errorf("got\n%swant %s", got, c.table)
		}
		head, row, _ = strings.Cut(c.csv, " | ")
		if got := written(t, "csv", c.Prediction); got != "file,sample,line,line_,"+head+"\nf,0,2,\"a\tb\","+row+"\n" {
			t.Errorf("got\n%swant %s", got, c.csv)
		}
		if got := written(t, "json", c.Prediction); c.json != "" && got != `{"file":"f","sample":0,"line":2,"columns":{"line":"a\tb"},`+c.json+"}\n" {
			t.Errorf("got\n%swant %s", got, c.json)
		}
	}
}

func TestCSVRowsWithoutAPredictionHaveAllColumns(t *testing.T) {
	blank, failed := infer.Prediction{File: "f", Line: 1}, infer.Prediction{File: "f", Line: 3, Kept: []string{"b"}, Err: errors.New("invalid")}
	valid := infer.Prediction{File: "f", Line: 2, Kept: []string{"a"}, Output: infer.Output{Values: []float32{1, 2}}}
	if got, want := written(t, "csv", blank, valid, failed), "file,sample,line,line_,predicted_0,predicted_1\nf,,1,,,\nf,0,2,a,1,2\nf,,3,b,,\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if got, want := written(t, "csv", failed), "file,sample,line,line_\nf,,3,b\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// written returns the output for predictions that keep a column named line.
func written(t *testing.T, format string, all ...infer.Prediction) string {
	var out strings.Builder
	cmd := &predictCommand{format: format, FileOptions: infer.FileOptions{Keep: []string{"line"}}}
	w := cmd.writerTo(&out)
	for _, p := range all {
		check(t, errors.Join(w.write(&p), w.flush(false)))
	}
	check(t, w.flush(true))
	return out.String()
}

func TestWarningsOfOneKindAreMerged(t *testing.T) {
	var s warningSummary
	for kind, n := range []int{1, 2, 1000} {
		for i := range n {
			s.add(kind, place{"f", i + 1}, func() string { return fmt.Sprint("line ", i+1) })
		}
	}
	var got strings.Builder
	s.print(func(format string, args ...any) { fmt.Fprintf(&got, format+"\n", args...) })
	if want := "warning: line 1\nwarning: line 1; likewise f:2\nwarning: line 1; likewise f:2, f:3, f:4 and 996 more\n"; got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

func TestNumbersAreWrittenAsByPackageJSON(t *testing.T) {
	for x, want := range map[cell.Real]string{0: "0", 1e-7: "1e-7", 1e-6: "0.000001", 1234567: "1234567", 1e21: "1e+21"} {
		if got, err := x.MarshalJSON(); err != nil || string(got) != want {
			t.Errorf("got %s and error %v, want %s", got, err, want)
		}
	}
}
