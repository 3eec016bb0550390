package column

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func surveyOf(fields ...string) *Survey {
	s := &Survey{}
	for i, f := range fields {
		s.Add(i, []byte(f))
	}
	return s
}

func TestAColumnIsWhatMostOfItsFieldsAre(t *testing.T) {
	texts := make([]string, 30)
	for i := range texts {
		texts[i] = fmt.Sprintf("a text about %c", 'a'+i)
	}
	tickets := make([]string, 90)
	for i := range tickets {
		tickets[i] = fmt.Sprint(110152 + 13*i)
		if i%3 == 0 {
			tickets[i] = "PC " + tickets[i]
		}
	}
	for _, c := range []struct {
		want   Kind
		fields []string
	}{
		{Number, []string{"1", "2.5", "?", "4", "about 5", "6", "7"}},
		{Name, []string{"1", "2", "A", "B3", "5"}},
		{Name, []string{"3a", "3b", "5c", "7d", "7e"}},
		{Name, []string{"F", "M", "F", "M"}},
		{Name, []string{"F", "N", "F", "N"}},
		{Truth, []string{"yes", "No", "", "YES"}},
		{Truth, []string{"VRAI", "FAUX"}},
		{Truth, []string{"1", "0", "true"}},
		{Number, []string{"1", "0", "0"}},
		{Date, []string{"2024-01-31", "2024-02-01 10:30", "-"}},
		{Date, []string{"31.1.2024", "1.2.2024"}},
		{Date, []string{"2024-01", "2024-02"}},
		{Date, []string{"Jan 31, 2024", "1 Feb 2024"}},
		{Date, []string{"2015-02-24 11:35:52 -0800", "2009-06-15 17:26:21 UTC", "2024-01-31T10:30:00+01:00"}},
		{Date, []string{"20240131", "19991231", ""}},
		{Number, []string{"20240131", "20241331"}},
		{Nothing, []string{"", "NA", "?"}},
		{Text, texts},
		{Text, tickets},
	} {
		if got := surveyOf(c.fields...).Kind(); got != c.want {
			t.Errorf("%q is of kind %d, want %d", c.fields, got, c.want)
		}
	}
}

func TestASurveyIsTheSameInAnyParts(t *testing.T) {
	fields := []string{"1", "2.5", "1,234", "1.234", "7 kg", "", "NA", "yes", "2024-01-31", "x", "x", "1e999", "007"}
	rapid.Check(t, func(t *rapid.T) {
		column := rapid.SliceOfN(rapid.SampledFrom(fields), 1, 40).Draw(t, "column")
		cut := rapid.IntRange(0, len(column)).Draw(t, "cut")
		whole, head, tail := &Survey{}, &Survey{}, &Survey{}
		for i, f := range column {
			whole.Add(i, []byte(f))
			if i < cut {
				head.Add(i, []byte(f))
			} else {
				tail.Add(i, []byte(f))
			}
		}
		tail.Merge(head)
		describe := func(s *Survey) string {
			mean, deviation := 0.0, 0.0
			if stats := s.Stats(false); stats.N > 0 {
				mean, deviation = stats.Moments()
			}
			return fmt.Sprint(s.Kind(), s.Missing, s.Blank, s.Others, s.Endless, s.marks, s.Units(), s.LeadingZeros(), s.Parts(true), len(s.Names()), mean, deviation)
		}
		if a, b := describe(whole), describe(tail); a != b {
			t.Fatalf("in one part %s, in two %s", a, b)
		}
	})
}

func TestNumbersOf20DigitsAreIntegers(t *testing.T) {
	if parts := surveyOf("18446744073709551615", "1e30", "7").Parts(false); parts.N != 0 {
		t.Errorf("%d numbers are not whole, such as %s", parts.N, parts.Field)
	}
}

func TestNumbersWithAUnitMayBeCategories(t *testing.T) {
	for _, c := range []struct {
		fields string // separated by commas, each 20 times
		want   Kind
	}{
		{"1Fam,1Fam,1Fam,1Fam,2fmCon,Duplex", Name},
		{"1Story,2Story,1.5Fin,2.5Unf", Name},
		{"4 kg,8 lb,6 kg,7 lb", Number}, // an error asks for one unit
		{"61 kW,82 kW,82 kW,90 kW,75 kW,unknown", Number},
		{"1 room,2 rooms,3", Number},
	} {
		fields := slices.Repeat(strings.Split(c.fields, ","), 20)
		if got := surveyOf(fields...).Kind(); got != c.want {
			t.Errorf("%s: kind %d, want %d", c.fields, got, c.want)
		}
	}
}

func TestCategoriesThatDifferByCaseSpacesOrAccentsAreMerged(t *testing.T) {
	s := surveyOf("Yes", "yes", "yes", "caf\u00e9", "cafe\u0301", "caf\u00e9", "New York", "New  York", "a", "A")
	same, merged := MergeNames(s.Names(), true)
	if len(merged) != 3 || same["Yes"] != "yes" || same["cafe\u0301"] != "caf\u00e9" || len(same) != 3 {
		t.Errorf("%q, %q", merged, same)
	}
	names := []string{"10", "9", "-1", "0.5"}
	Sort(names)
	if !slices.Equal(names, []string{"-1", "0.5", "9", "10"}) {
		t.Errorf("sorted %q", names)
	}
}

// BenchmarkSurvey has fields as in a table of measurements.
func BenchmarkSurvey(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 2))
	for name, field := range map[string]func() string{
		"decimals": func() string { return fmt.Sprintf("%.4f", 10*r.Float64()) },
		"whole":    func() string { return fmt.Sprint(r.IntN(100)) },
		"names":    func() string { return string(rune('u' + r.IntN(3))) },
	} {
		fields := make([][]byte, 1<<12)
		for i := range fields {
			fields[i] = []byte(field())
		}
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			s := &Survey{}
			for i := range b.N {
				s.Add(i, fields[i%len(fields)])
			}
		})
		b.Run("read "+name, func(b *testing.B) {
			read := &Reading{}
			for i := range b.N {
				_, _, _ = read.Number(fields[i%len(fields)])
			}
		})
	}
}

func TestAZeroWithAUnitIsNotACategory(t *testing.T) {
	if codes := surveyOf("0 %", "0", "5 %", "007").LeadingZeros(); codes.N != 1 || codes.Field != "007" {
		t.Errorf("%+v", codes)
	}
}

func TestSumsAreExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Float64Range(-1e30, 1e30), 1, 50).Draw(t, "values")
		var s Sum
		want := new(big.Rat)
		for _, v := range values {
			s.Add(v)
			want.Add(want, new(big.Rat).SetFloat64(v))
		}
		if s.Rat().Cmp(want) != 0 {
			t.Fatalf("sum of %v is %v, want %v", values, s.Rat(), want)
		}
	})
}
