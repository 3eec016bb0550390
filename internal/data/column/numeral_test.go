package column

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

func TestNumbersAreReadAsPeopleWriteThem(t *testing.T) {
	for field, want := range map[string]string{
		"5": "5 whole", "-5.25": "-5.25 point", "+.5": "0.5 point", "5.": "5 point", "1e3": "1000 whole", "1.5E-3": "0.0015 point", "0,5": "0.5 comma",
		"1.234": "1.234 point?", "1,234": "1.234 comma?", "0.234": "0.234 point", "1234,567": "1234.567 comma",
		"1,234,567": "1234567 point", "1.234.567": "1234567 comma", "1,234.5": "1234.5 point", "1.234,5": "1234.5 comma", "12,34,567": "1234567 point",
		"5 000": "5000 whole", "5\u00a0000,5": "5000.5 comma", "5\u202f000": "5000 whole", "1'234.5": "1234.5 point", "1_000": "1000 whole",
		"\u22125": "-5 whole", "\u20135,5": "-5.5 comma", "(12.5)": "-12.5 point",
		"82 kW": "82 whole kw", "82kW": "82 whole kw", "12 %": "12 whole %", "$1,234.50": "1234.5 point $", "-$5": "-5 whole $", "€ 5,20": "5.2 comma €", "5,20 €": "5.2 comma €", "20 °C": "20 whole °c", "90 m2": "90 whole m2", "90 m\u00b2": "90 whole m2", "\uff15\uff0e\uff12": "5.2 point", "K\u00f6ln": "",
		"": "", "abc": "", "12a4": "", "1-2": "", "2024-01-05": "", "05.01.2024": "", "10:30": "", "1,23,4": "", "1.2.3": "", "C85": "", "1st": "", "A 5": "", "--5": "", "5-": "-5 whole", "1.234,5-": "-1234.5 comma", "-5-": "", "'5": "5 whole", "٥٦٫٥": "56.5 point", "۱٬۲۳۴٫۵": "1234.5 point", "५": "5 whole", "1,": "",
		"4¹": "", "10³": "", "5½": "", "3. Jan": "", "5 déc.": "", "2024年2月3日": "", "5 March 2024": "", "5 sets": "5 whole sets", "5 m": "5 whole m", "3 marks": "3 whole marks", "5 decibel": "5 whole decibel",
	} {
		got := ""
		if n, ok := Parse([]byte(field)); ok {
			got = fmt.Sprintf("%.7g %s", n.decimal, []string{"whole", "point", "comma", "point?", "comma?"}[n.Mark])
			if n.Unit != "" {
				got += " " + n.Unit
			}
		}
		if got != want {
			t.Errorf("%q is read as %q, want %q", field, got, want)
		}
	}
}

func TestPlainNumbersHaveTheBitsOfStrconv(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.OneOf(
			rapid.Map(rapid.Float64(), func(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }),
			rapid.StringMatching(`-?[0-9]{1,17}(\.[0-9]{1,17})?`),
		).Draw(t, "text")
		want, err := strconv.ParseFloat(text, 64)
		n, ok := Parse([]byte(text))
		if finite := err == nil && !math.IsInf(want, 0); ok != finite || ok && n.Value(false) != want {
			t.Fatalf("%s is %v, %v, want %v", text, n.Value(false), ok, want)
		}
	})
}

func TestSumsAreExactInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Float64(), 1, 50).Draw(t, "values")
		cut := rapid.IntRange(0, len(values)).Draw(t, "cut")
		want := new(big.Rat)
		var parts [2]Sum
		for i, v := range values {
			want.Add(want, new(big.Rat).SetFloat64(v))
			if i < cut {
				parts[0].Add(v)
			} else {
				parts[1].Add(v)
			}
		}
		parts[0].Merge(&parts[1])
		if got := parts[0].Rat(); got.Cmp(want) != 0 {
			t.Fatalf("the sum of %v is %v, want %v", values, got, want)
		}
	})
}

func TestMarksMatchNumbersByValueAndTextInAnyCase(t *testing.T) {
	marks := Marks{"-999", "unknown"}
	for field, want := range map[string]bool{"-999": true, "-999.0": true, "Unknown": true, "999": false, "-999 kW": false, "known": false, "": false} {
		if got := marks.Has([]byte(field), false); got != want {
			t.Errorf("Has(%q) = %v, want %v", field, got, want)
		}
	}
}
