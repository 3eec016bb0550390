package source

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// numberedName matches a name such as train-00001-of-00003.parquet.
var numberedName = regexp.MustCompile(`^(.*\D|)(\d{1,6})([-_]of[-_])(\d{1,6})(\D[^/]*|)$`)

// A series holds the parts whose names are equal up to their numbers.
type series struct {
	names  []string
	totals []int
	have   map[int]bool
	first  []string // the submatches of numberedName in the first name
}

// doubtNumbers raises a doubt if parts that are numbered N-of-M are absent, or come from several exports.
func (l *Listing) doubtNumbers(parts []Part, notes *diag.Log) {
	var all []*series
	byPrefix := map[string]*series{}
	for _, p := range parts {
		m := numberedName.FindStringSubmatch(p.Name)
		if m == nil {
			continue
		}
		s := byPrefix[m[1]]
		if s == nil {
			s = &series{have: map[int]bool{}, first: m}
			byPrefix[m[1]], all = s, append(all, s)
		}
		s.names, s.totals = append(s.names, p.Name), append(s.totals, atoi(m[4]))
		s.have[atoi(m[2])] = true
	}
	for _, s := range all {
		if len(s.have) < len(s.names) || slices.Min(s.totals) != slices.Max(s.totals) {
			l.doubt(notes, "the numbers of some parts show that they come from several exports, so rows may be "+
				"repeated (remove the outdated parts): %s", listFiles(s.names))
		} else if absent := l.absent(s); absent != nil {
			l.doubtAbsent(notes, "%d of %d parts are absent (complete the download or the export): %s",
				len(absent), s.totals[0], listFiles(absent)+s.otherNumbering())
		}
	}
}

// absent returns the names that a series lacks, except those that the pattern leaves out. The numbers begin with 0,
// unless the last one shows that they begin with 1.
func (l *Listing) absent(s *series) (names []string) {
	first, total := 0, s.totals[0]
	if s.have[total] && !s.have[0] {
		first = 1
	}
	for n := first; n < first+total; n++ {
		name := s.nameOf(n)
		if l.Selects(name) && !s.have[n] {
			names = append(names, name)
		}
	}
	return names
}

// nameOf returns the name of the part with a number.
func (s *series) nameOf(n int) string {
	m := s.first
	return fmt.Sprintf("%s%0*d%s%s%s", m[1], len(m[2]), n, m[3], m[4], m[5])
}

// otherNumbering continues the list of absent parts, if nothing shows whether the numbers begin with 0 or with 1.
func (s *series) otherNumbering() string {
	if total := s.totals[0]; !s.have[0] && !s.have[total] {
		return fmt.Sprintf(" (if the numbers begin with 1, read %s for the first)", printable(s.nameOf(total)))
	}
	return ""
}

// atoi returns the value of a few digits.
func atoi(digits string) int {
	n, err := strconv.Atoi(digits)
	if err != nil {
		panic("source: " + err.Error())
	}
	return n
}
