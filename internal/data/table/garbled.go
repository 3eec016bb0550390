package table

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"unicode"
	"unicode/utf8"
)

// This file detects garbled characters (mojibake): the table was saved in an encoding that cannot represent them, or was decoded
// with the wrong encoding, before it got here.

const (
	garbledBytes   = 16 << 20 // bytes of a table that are searched
	garbledMatches = 10_000   // maximum number of matches examined
	shortField     = 5        // words; in a longer field, a question mark inside a word may just be missing its space
)

// garbledColumn describes the garbled characters in one column.
type garbledColumn struct {
	column  int
	sure    bool
	fields  int // number of fields with a garbled word
	example string
	at      int // offset of the example
}

// warnGarbled warns about each column with garbled characters.
func (t *Table) warnGarbled() {
	if t.Len() == 0 {
		return
	}
	var all []*garbledColumn
	text, found := t.text[:min(len(t.text), garbledBytes)], 0
	rows := sort.Search(t.Len(), func(i int) bool { return int(t.starts[i]) >= len(text) })
	var fields [][]byte
	for i, c := range text {
		if !mayBeGarbled(c) || !isGarbled(text, i) {
			continue
		}
		if found++; found == garbledMatches {
			rows = sort.Search(rows, func(k int) bool { return int(t.starts[k]) >= i })
			break
		}
		word := t.wordAt(text, i)
		if text[i] == '?' && bytes.ContainsAny(word, "/=&:@.") { // a URL
			continue
		}
		row := sort.Search(rows, func(k int) bool { return int(t.starts[k]) > i }) - 1
		if row < 0 {
			fields = fields[:0]
			for _, name := range t.columns {
				fields = append(fields, []byte(name))
			}
		} else {
			var n int
			var err error
			if fields, n, err = t.format.split(t.text[t.starts[row]:], fields[:0]); err != nil || i >= int(t.starts[row])+n {
				continue // in a skipped row
			}
		}
		k := slices.IndexFunc(fields, func(f []byte) bool { return bytes.Contains(f, word) })
		if k < 0 || k >= t.width {
			continue
		}
		at := slices.IndexFunc(all, func(d *garbledColumn) bool { return d.column == k })
		if at < 0 {
			at = len(all)
			all = append(all, &garbledColumn{column: k, example: short(word), at: i})
		}
		all[at].fields++
		all[at].sure = all[at].sure || text[i] != '?' || len(bytes.Fields(fields[k])) <= shortField
	}
	all = slices.DeleteFunc(all, func(d *garbledColumn) bool { return !d.sure && 10*d.fields < rows })
	c := lineCounter{text: t.text, line: 1}
	const most = 5 // columns reported individually
	for i, d := range all {
		if i == most {
			t.notes.Warn("%d more columns appear to contain garbled characters", len(all)-most)
			break
		}
		t.notes.Warn("column %s: characters appear to be garbled, as in %q in line %d (the file may have been saved in the wrong encoding; export it again as UTF-8)",
			short([]byte(t.columns[d.column])), d.example, c.to(d.at))
	}
}

// mayBeGarbled reports whether a garbled character may begin with a byte.
func mayBeGarbled(c byte) bool { return c == '?' || c == 0xc2 || c == 0xc3 || c == 0xef }

// hasGarbled reports whether a text has a garbled character.
func hasGarbled(text []byte) bool {
	for i, c := range text {
		if mayBeGarbled(c) && isGarbled(text, i) {
			return true
		}
	}
	return false
}

// isGarbled reports whether the character at offset i is a sign of an encoding error: a question mark between letters, U+FFFD, a
// C1 control character, or the lead byte of UTF-8 that was decoded as windows-1252.
func isGarbled(text []byte, i int) bool {
	r, n := utf8.DecodeRune(text[i:])
	next, _ := utf8.DecodeRune(text[i+n:])
	switch {
	case r == '?':
		before, _ := utf8.DecodeLastRune(text[:i])
		if next == '?' { // two bytes of one letter
			next, _ = utf8.DecodeRune(text[i+2:])
		}
		return unicode.IsLetter(before) && unicode.IsLower(next)
	case r == utf8.RuneError:
		return n > 1
	case r == 'Ã':
		return '\u0080' <= next && next <= '\u00bf' || '\u0152' <= next && next <= '\u0178' || '\u2018' <= next && next <= '\u2122'
	case r == 'Â':
		return '\u00a0' <= next && next <= '\u00bf'
	case r == 'â':
		return next == '€' || next == '\u0080'
	}
	return '\u0080' <= r && r < '\u00a0' && r != '\u0085'
}

// wordAt returns the word of a field that is at an offset.
func (t *Table) wordAt(text []byte, i int) []byte {
	ends := fmt.Sprintf(" \t\r\n\"%c", t.format.sep)
	begin := 1 + bytes.LastIndexAny(text[:i], ends)
	end := bytes.IndexAny(text[i:], ends)
	if end < 0 {
		end = len(text) - i
	}
	return text[begin : i+end]
}
