package contract

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"image"
	"image/png"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/format/charset"
)

// A fixture says how to write records in one format. testdata/KIND.txt has the fixtures of a kind. Each begins with "== NAME", and
// has these lines, in which TEXT may contain Go escapes and the variables of [expand]:
//
//	path PATH             the argument of dlnode init
//	from, task, target    its flags; from names a model in internal/family/testdata
//	job YAML              the job for a kind that dlnode init does not detect, with its files in $dir
//	head FILE TEXT        begins a file
//	add FILE TEXT         is appended for each record; FILE may have variables too
//	words FILE TEXT       is appended for each $word of each record's $text
//	broken FILE TEXT      appends an invalid record
//	predict PATH          the argument of dlnode predict, which has the inputs of all records
//	column NAME           its flag
//	except RULE: REASON   the rule of the contract cannot hold
type fixture struct {
	kind, name string
	lines      []fixtureLine
}

type fixtureLine struct{ directive, rest string }

func readFixtures(t *testing.T, kind string) (all []fixture) {
	text, err := os.ReadFile(filepath.Join("testdata", kind+".txt"))
	if err != nil {
		t.Fatalf("every kind needs a fixture: %v", err)
	}
	for line := range strings.Lines(string(text)) {
		switch directive, rest, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case directive == "==":
			all = append(all, fixture{kind: kind, name: rest})
		case directive != "" && all != nil:
			f := &all[len(all)-1]
			f.lines = append(f.lines, fixtureLine{directive, rest})
		}
	}
	if all == nil {
		t.Fatalf("%s.txt has no fixture", kind)
	}
	return all
}

// get returns the rest of the first line with a directive, or "".
func (f fixture) get(directive string) string {
	if i := slices.IndexFunc(f.lines, func(l fixtureLine) bool { return l.directive == directive }); i >= 0 {
		return f.lines[i].rest
	}
	return ""
}

func (f fixture) excepts(rule string) bool {
	return slices.ContainsFunc(f.lines, func(l fixtureLine) bool { return l.directive == "except" && strings.HasPrefix(l.rest, rule+": ") })
}

// hasText reports whether the records contain a word that is not ASCII.
func (f fixture) hasText() bool { return f.mentions("$text") || f.mentions("é") }

func (f fixture) mentions(text string) bool {
	return slices.ContainsFunc(f.lines, func(l fixtureLine) bool { return strings.Contains(l.rest, text) })
}

// inputs is the usual number of records.
const inputs = 100

// A variant says which records to write. The zero value has each of the inputs once, and marks all as right.
type variant struct {
	added    int    // further inputs; fewer if it is negative
	copies   bool   // each input is in two records
	verdicts bool   // the field ok marks the inputs that isRight rejects as wrong
	broken   bool   // one more record is invalid
	encoding string // of the texts; "" is UTF-8
}

func isRight(input int) bool { return input%5 != 0 }

// write writes the files of a variant to a new directory.
func (f fixture) write(t *testing.T, v variant) (dir string) {
	count := inputs + v.added
	if v.copies {
		count *= 2
	}
	files := map[string][]byte{}
	apply := func(line fixtureLine, n int, word string) {
		name, text, _ := strings.Cut(line.rest, " ")
		text, err := strconv.Unquote(`"` + strings.ReplaceAll(text, `"`, `\"`) + `"`)
		check(t, err)
		name = expand(t, name, v, n, count, word)
		files[name] = append(files[name], expand(t, text, v, n, count, word)...)
	}
	for n := range count {
		for _, line := range f.lines {
			switch {
			case line.directive == "add", line.directive == "head" && n == 0, line.directive == "broken" && v.broken && n == count-1:
				apply(line, n, "")
			case line.directive == "words":
				for _, word := range wordsOf(n % (inputs + v.added)) {
					apply(line, n, word)
				}
			}
		}
	}
	dir = t.TempDir()
	for name, content := range files {
		if v.encoding != "" {
			e, err := charset.Lookup(v.encoding)
			check(t, err)
			content, err = e.NewEncoder().Bytes(content)
			check(t, err)
		}
		path := filepath.Join(dir, name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o777))
		check(t, os.WriteFile(path, content, 0o666))
	}
	return dir
}

// expand replaces the variables in a template by their values for record n of count. $input, $byte, $text and $image differ between any
// two inputs.
func expand(t *testing.T, template string, v variant, n, count int, word string) string {
	input := n % (inputs + v.added)
	return os.Expand(template, func(name string) string {
		switch name {
		case "n":
			return strconv.Itoa(n)
		case "count":
			return fmt.Sprintf("%6d", count) // the header of an array states its own length
		case "countBytes":
			return string(binary.BigEndian.AppendUint32(nil, uint32(count)))
		case "input":
			return strconv.Itoa(input)
		case "byte":
			return string([]byte{byte(input)})
		case "parity":
			return strconv.Itoa(input % 2)
		case "parityByte":
			return string([]byte{byte(input % 2)})
		case "third":
			return strconv.Itoa(input % 3)
		case "ok":
			if v.verdicts && !isRight(input) {
				return "0"
			}
			return "1"
		case "text":
			return strings.Join(wordsOf(input), " ")
		case "word":
			return word
		case "image":
			img, file := image.NewGray(image.Rect(0, 0, 8, 8)), &bytes.Buffer{}
			for i := range img.Pix {
				img.Pix[i] = byte(input + i)
			}
			check(t, png.Encode(file, img))
			return file.String()
		}
		panic(fmt.Sprintf("unknown variable $%s", name))
	})
}

// wordsOf spells the bits of a number in words that the tiny models know.
func wordsOf(input int) []string {
	words := []string{"café"}
	for bit := range max(7, bits.Len(uint(input))) {
		words = append(words, []string{"bad", "good"}[input>>bit&1])
	}
	return words
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
