package journal

import "fmt"

// checker checks the lines of a journal, one after the other.
type checker struct {
	path   string
	last   seal  // of the line before
	sealed bool  // a line before has a checksum
	broken []int // unparsable lines, not yet classified as torn or flawed

	flaws []Flaw
	torn  []int
	old   int // number of lines that old versions wrote without a checksum
}

// check parses a line into r. It returns false if the line is empty or not a record.
func (c *checker) check(number int, line []byte, r *Record) bool {
	if len(line) == 0 {
		return false
	}
	err := decode(line, r)
	body, sum, ok := cutSum(line)
	if err != nil {
		c.broken = append(c.broken, number)
		if ok { // the next line may be intact
			c.last, c.sealed = seal{c.last.number + 1, sum}, true
			c.sortBroken(false)
		}
		return false
	}
	c.sortBroken(r.T == "open")
	r.Line = number
	switch {
	case ok:
		r.Flawed = !c.follows(number, body, r.Number, sum)
		c.last, c.sealed = seal{r.Number, sum}, true
	case c.sealed:
		c.flaw(number, "missing checksum, although earlier lines have one: this line was inserted or changed")
		r.Flawed = true
	default:
		c.old++
	}
	return true
}

// follows reports whether a line was written after the one before. If not, it adds a flaw.
func (c *checker) follows(line int, body []byte, number uint64, sum [8]byte) bool {
	want := c.last.next(body)
	switch {
	case want == seal{number, sum}:
		return true
	case number > want.number:
		c.flaw(line, fmt.Sprintf("line number %d, expected %d: lines before it are missing, or this one was moved", number, want.number))
	case number < want.number:
		c.flaw(line, fmt.Sprintf("line number %d, expected %d: this line was inserted or moved", number, want.number))
	default:
		c.flaw(line, fmt.Sprintf("checksum %x, expected %x: this line or the one before it was changed after it was written", sum, want.sum))
	}
	return false
}

func (c *checker) flaw(line int, reason string) {
	c.flaws = append(c.flaws, Flaw{c.path, line, reason})
}

// sortBroken adds the broken lines to the torn ones or to the flaws. They are torn if the next line is the first of another
// process, or if there is none.
func (c *checker) sortBroken(torn bool) {
	for _, line := range c.broken {
		if torn || !c.sealed {
			c.torn = append(c.torn, line)
		} else {
			c.flaw(line, "not a record: this line was changed after it was written")
		}
	}
	c.broken = c.broken[:0]
}
