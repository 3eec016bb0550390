package dataset

import (
	"strings"
	"testing"
)

func TestNAValuesAreMissing(t *testing.T) {
	const people = "age,job,pay,y\n30,cook,-999,a\n-999,unknown,1500,b\n99,baker,1700,a\n41,Unknown,1600,b\n"
	for _, c := range []struct {
		marks NAValues
		want  string
	}{
		{NAValues{{Column: "", Value: "-999.0"}, {Column: "", Value: "unknown"}}, "[30 0 0 1 1600]→[0]; [56.666668 1 0 0 1500]→[1]; [99 0 1 0 1700]→[0]; [41 1 0 0 1600]→[1]"},
		{NAValues{{Column: "age", Value: "99"}, {Column: "age", Value: "-999"}, {Column: "Pay", Value: "-999"}, {Column: "job", Value: "unknown"}}, "[30 0 0 1 1600]→[0]; [35.5 1 0 0 1500]→[1]; [35.5 0 1 0 1700]→[0]; [41 1 0 0 1600]→[1]"},
		{NAValues{{Column: "size", Value: "99"}}, `na_values: there is no column "size" (expected one of age, job, pay, y)`},
	} {
		spec := csvOf(t, people, "y")
		spec.Missing, spec.NAValues = "mean", c.marks
		if got := inputsOf(t, spec, "class"); !strings.Contains(got, c.want) {
			t.Errorf("%v:\n got %s\nwant %s", c.marks, got, c.want)
		}
	}
}

func TestNAValuesMayHaveThreeDecimals(t *testing.T) {
	for table, want := range map[string]string{
		"x,z,y\n1.250,1,a\n-999.000,2,b\n3.750,4,a\n99.000,5,b\n":           "[1.25 1]→[0]; [2.5 2]→[1]; [3.75 4]→[0]; [2.5 5]→[1]",
		"x;z;y\n1,25;1;a\n-999,000;2;b\n1.003,75;4;a\n99.000;5;b\n97;7;a\n": "[1.25 1]→[0]; [25025.5 2]→[1]; [1003.75 4]→[0]; [99000 5]→[1]; [97 7]→[0]",
	} {
		spec := csvOf(t, table, "y")
		spec.Missing, spec.NAValues = "mean", NAValues{{Column: "x", Value: "-999"}, {Column: "x", Value: "99"}}
		if got := inputsOf(t, spec, "class"); !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

func TestWhatSeemsToBeMissingIsReported(t *testing.T) {
	column := func(odd string, n int, others ...string) string {
		var b strings.Builder
		b.WriteString("x,z,y\n")
		for i := range 60 {
			v := others[i%len(others)]
			if i%7 == 3 && n > 0 {
				v = odd
				n--
			}
			b.WriteString(v + "," + others[(i*i)%len(others)] + "," + string(rune('a'+i%2)) + "\n")
		}
		return b.String()
	}
	ages := []string{"31", "45", "28", "52", "39", "61", "24"}
	for _, c := range []struct {
		name, text string
		warned     bool
	}{
		{"-999 among ages", column("-999", 4, ages...), true},
		{"9999 among ages", column("9999", 4, ages...), true},
		{"one -999 among ages", column("-999", 1, ages...), true},
		{"one large age", column("104", 1, ages...), false},
		{"small counts", column("9", 3, "0", "1", "2", "3", "5", "8", "7"), false},
		{"fireplaces", column("3", 1, strings.Split("0101010101012010101010102", "")...), false},
		{"yes and no", column("1", 3, "0"), false},
	} {
		got := inputsOf(t, csvOf(t, c.text, "y"), "class")
		if strings.Contains(got, "na_values") != c.warned {
			t.Errorf("%s: a warning is %v:\n%s", c.name, !c.warned, got)
		}
	}
	got := inputsOf(t, csvOf(t, "x,y\n1,a\n2,b\n3,unknown\n4,a\n5,b\n", "y"), "class")
	if want := `"unknown" in line 4 is treated as a class; if it marks a missing label, set na_values: {y: [unknown]}`; !strings.Contains(got, want) {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
