package column

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
)

// Limits on what a Survey records. A column that exceeds them is free text, not categorical.
const (
	MaxNames  = 1 << 12 // distinct categories in a column
	maxName   = 256     // bytes per category
	maxUnits  = 8
	fewUnits  = 3
	fewCodes  = 40 // maximum number of distinct numbers with a unit that may still be categories
	codeTimes = 10 // minimum average frequency of each of those
	fewCopies = 2  // minimum average frequency of a category
)

// Tally counts fields of one form, and keeps the first as an example.
type Tally struct {
	N     int
	Row   int    // the first row with such a field
	Field string // the field in that row
}

func (t *Tally) add(row int, b []byte, times int) {
	if t.N += times; t.N == times || row < t.Row {
		t.Row, t.Field = row, string(b[:min(len(b), maxName)])
	}
}

func (t *Tally) merge(o *Tally) {
	if o.N > 0 && (t.N == 0 || o.Row < t.Row) {
		t.Row, t.Field = o.Row, o.Field
	}
	t.N += o.N
}

// Survey collects statistics about the fields of a column, from which its type is inferred. The zero value is an empty survey.
type Survey struct {
	// Exact counts every non-empty field as a category, including numbers and missing-value markers.
	Exact bool
	// Limit is the maximum number of distinct categories; 0 means MaxNames.
	Limit int
	// Opaque counts every field that is not missing among Others, without parsing it or keeping it as a category.
	Opaque bool

	Rows    int
	Missing Tally // missing values, including empty fields
	Blank   Tally // empty fields
	Others  Tally // fields that are neither numbers nor missing
	Endless Tally // numbers that overflow float64
	marks   [numMarks]Tally
	zeros   Tally            // integers with leading zeros, such as 007
	parts   Tally            // non-integers
	days    int              // integers that may be dates, such as 20240131
	units   map[string]Tally // of numbers
	codes   map[string]bool  // numbers with a unit, as written; incomplete beyond fewCodes
	names   map[string]*Tally
	Many    bool // there are more than Limit categories, or overlong ones, so Names is incomplete

	ids identities

	plain    Stats    // of unambiguous numbers
	readings [2]Stats // of ambiguous numbers, with a decimal point and with a decimal comma
}

// Add adds the field of a row. Rows may come in any order.
func (s *Survey) Add(row int, field []byte) { s.AddCopies(row, field, 1) }

// AddCopies is like Add for a field that occurs several times, first in the given row. times must be at least 1.
func (s *Survey) AddCopies(row int, field []byte, times int) {
	s.Rows += times
	b := Trim(field)
	if len(b) == 0 {
		s.Blank.add(row, b, times)
		s.Missing.add(row, b, times)
		return
	}
	s.ids.add(b)
	if s.Opaque && IsMissing(b) {
		s.Missing.add(row, b, times)
		return
	}
	if s.Opaque {
		s.Others.add(row, b, times)
		s.Many = true
		return
	}
	if !s.Exact {
		if n, ok := parseSimple(b); ok { // fast path
			s.number(row, b, &n, times)
			return
		}
	}
	if t := s.names[string(b)]; t != nil { // most categories repeat
		s.Others.add(row, b, times)
		t.add(row, b, times)
		return
	}
	if !s.Exact {
		if n, ok := Parse(b); ok {
			s.number(row, b, &n, times)
			return
		}
		if IsMissing(b) {
			s.Missing.add(row, b, times)
			return
		}
		if infinite(b) {
			s.Endless.add(row, b, times)
			return
		}
	}
	s.Others.add(row, b, times)
	s.prepare()
	if len(s.names) >= cmp.Or(s.Limit, MaxNames) || len(b) > maxName {
		s.Many = true
		return
	}
	t := &Tally{}
	t.add(row, b, times)
	s.names[t.Field] = t
}

func (s *Survey) number(row int, b []byte, n *Numeral, times int) {
	s.marks[n.Mark].add(row, b, times)
	if n.Unit != "" {
		s.unit(n.Unit, row, b, times)
	}
	if n.Mark == PointOrGroup || n.Mark == CommaOrGroup {
		s.readings[0].AddCopies(n.Value(false), times)
		s.readings[1].AddCopies(n.Value(true), times)
		return
	}
	if n.Mark == Whole && len(b) > 1 && b[0] == '0' && '0' <= b[1] && b[1] <= '9' {
		s.zeros.add(row, b, times)
	}
	if v := n.decimal; v != math.Trunc(v) {
		s.parts.add(row, b, times)
	}
	if n.Mark == Whole && isDay(b) {
		s.days += times
	}
	s.plain.AddCopies(n.decimal, times)
}

// prepare allocates the maps, which a column of plain numbers does not need.
func (s *Survey) prepare() {
	if s.names == nil {
		s.names, s.units, s.codes = map[string]*Tally{}, map[string]Tally{}, map[string]bool{}
	}
}

func (s *Survey) unit(unit string, row int, b []byte, times int) {
	s.prepare()
	if len(s.codes) <= fewCodes && !s.codes[string(b)] {
		s.codes[string(b)] = true
	}
	t, known := s.units[unit]
	if !known && len(s.units) == maxUnits {
		return // too many already
	}
	t.add(row, b, times)
	s.units[unit] = t
}

// Merge adds the survey of other rows of the column.
func (s *Survey) Merge(o *Survey) {
	s.prepare()
	s.Rows += o.Rows
	s.Missing.merge(&o.Missing)
	s.Blank.merge(&o.Blank)
	s.Others.merge(&o.Others)
	s.Endless.merge(&o.Endless)
	s.zeros.merge(&o.zeros)
	s.parts.merge(&o.parts)
	s.days += o.days
	s.ids.merge(&o.ids)
	for i := range s.marks {
		s.marks[i].merge(&o.marks[i])
	}
	for unit, t := range o.units {
		mine := s.units[unit]
		mine.merge(&t)
		s.units[unit] = mine
	}
	maps.Copy(s.codes, o.codes)
	for name, t := range o.names {
		if mine := s.names[name]; mine != nil {
			mine.merge(t)
		} else if !s.Many {
			s.names[name] = t
		}
	}
	s.Many = s.Many || o.Many || len(s.names) > cmp.Or(s.Limit, MaxNames)
	s.plain.Merge(&o.plain)
	for i := range s.readings {
		s.readings[i].Merge(&o.readings[i])
	}
}

// Numbers returns how many fields are numbers.
func (s *Survey) Numbers() (n int) {
	for _, m := range s.marks {
		n += m.N
	}
	return n
}

// Seen counts the numbers with Mark m.
func (s *Survey) Seen(m Mark) Tally { return s.marks[m] }

// Parts counts the non-integers. comma selects a decimal comma.
func (s *Survey) Parts(comma bool) Tally {
	t := s.parts
	if comma {
		t.merge(&s.marks[CommaOrGroup])
	} else {
		t.merge(&s.marks[PointOrGroup])
	}
	return t
}

// LeadingZeros counts the integers with leading zeros.
func (s *Survey) LeadingZeros() Tally { return s.zeros }

// Stats returns the statistics of the column's numbers. comma selects a decimal comma.
func (s *Survey) Stats(comma bool) *Stats {
	all := Stats{}
	all.Merge(&s.plain)
	if comma {
		all.Merge(&s.readings[1])
	} else {
		all.Merge(&s.readings[0])
	}
	return &all
}

// Names returns the categories of the column with their counts.
func (s *Survey) Names() map[string]*Tally { return s.names }

// Kind is the inferred type of a column.
type Kind uint8

const (
	Nothing Kind = iota // all fields are missing
	Number
	Truth // Boolean, in any spelling
	Name  // categorical
	Date
	Text // free text: values rarely repeat
)

// Kind infers the type of the column. Up to a fifth of the fields of a numeric column may be non-numeric.
func (s *Survey) Kind() Kind {
	numbers, others := s.Numbers(), s.Others.N
	switch {
	case numbers+others+s.Endless.N == 0:
		return Nothing
	case others > 0 && s.truths():
		return Truth
	case s.dates():
		return Date
	case 5*others <= numbers+others && !s.coded():
		return Number
	case s.Many || len(s.names) > fewCopies*10 && fewCopies*len(s.names) > others:
		return Text
	}
	return Name
}

// coded reports whether numbers with suffixes are really categories, such as the house numbers 3a, 3b and 5c, or 1Fam and 2fmCon
// next to Duplex.
func (s *Survey) coded() bool {
	if len(s.units) > fewUnits {
		return true
	}
	numbers := s.Numbers()
	for unit, t := range s.units {
		if Scales(unit) || measures[unit] {
			return false
		}
		numbers -= t.N
	}
	return numbers == 0 && len(s.units)+min(s.Others.N, 1) > 1 && len(s.codes) <= fewCodes && codeTimes*len(s.codes) <= s.Numbers()
}

// measures lists the units of measurement that get mixed in one column, so that its numbers differ in scale.
var measures = setOf(`
	mg g kg t lb lbs oz st mm cm m km in inch inches ft foot feet yd mi mile miles ml cl l ltr gal m² m2 qm sqm sqft ha ac acre acres
	ms s sec min h hr hrs hour hours d day days week weeks month months yr yrs year years w kw mw hp ps bhp v a ah kwh j kj cal kcal
	°c °f c f k b kb mb gb tb kmh km/h mph kmpl mpg km/kg cc ccm cm³ m³ € $ £ ¥ ₹ eur usd gbp chf jpy cny inr`)

func (s *Survey) truths() bool {
	nonBinary := s.plain.N > 0 && (s.plain.Low < 0 || s.plain.High > 1 || s.parts.N > 0)
	if s.Many || nonBinary || s.readings[0].N > 0 {
		return false
	}
	return allBooleans(s.names)
}

// allBooleans reports whether all categories are Booleans. T and F must not be mixed with Y and N: then F and N are distinct
// categories.
func allBooleans(names map[string]*Tally) bool {
	letters := ""
	for name := range names {
		if _, ok := ParseTruth([]byte(name)); !ok {
			return false
		}
		if len(name) == 1 {
			letters += strings.ToLower(name)
		}
	}
	return !strings.ContainsAny(letters, "tf") || !strings.ContainsAny(letters, "ynj")
}

// Units returns the units of the numbers, sorted.
func (s *Survey) Units() []string { return slices.Sorted(maps.Keys(s.units)) }

// Unit counts the numbers with the given unit, or those without one if unit is "".
func (s *Survey) Unit(unit string) Tally {
	if unit != "" {
		return s.units[unit]
	}
	t := Tally{N: s.Numbers()}
	for _, u := range s.units {
		t.N -= u.N
	}
	return t
}

// Scales reports whether a unit scales the number before it: 5 % is not 5.
func Scales(unit string) bool { return scaling[unit] }

var scaling = setOf("% ‰ k thousand tsd tsd. mio mio. million m mrd mrd. bn billion b lakh crore")

// The spellings of Booleans, in lower case.
var (
	trueWords  = setOf("true yes t y on ja wahr vrai oui verdadero sí si sì vero sim verdadeiro 1 1.0")
	falseWords = setOf("false no f n off nein falsch faux non falso não 0 0.0")
)

// ParseTruth parses a trimmed field as a Boolean, such as true, no, 1 or their equivalents in several languages.
func ParseTruth(b []byte) (yes, ok bool) {
	if len(b) > 10 {
		return false, false
	}
	word := strings.ToLower(string(b))
	yes = trueWords[word]
	return yes, yes || falseWords[word]
}
