package ui

import "testing"

func TestStyleWrapsBetweenWordsAndColorsBySeverity(t *testing.T) {
	for _, c := range []struct {
		style      Style
		text, want string
	}{
		{Style{}, "warning: one two  three\n", "warning: one two  three\n"},
		{Style{Width: 9}, "one twö three four\n", "one twö\nthree\nfour\n"},
		{Style{Width: 7}, "a unbreakable b", "a\nunbreakable\nb"},
		{Style{Width: 16}, "advice  one two three", "advice  one two\n        three"},
		{Style{Width: 12}, "  0  one two three", "  0  one two\n     three"},
		{Style{Width: 9}, "  dlnode predict 'a  b' x\n  curl -LO x", "  dlnode predict 'a  b' x\n  curl -LO x"},
		{Style{Width: 12, Color: true}, "warning: one two\nthree", "\x1b[33mwarning: one\ntwo\x1b[0m\nthree"},
		{Style{Color: true}, "node-1: error: x", "\x1b[1;31mnode-1: error: x\x1b[0m"},
		{Style{Color: true}, "this is no error: x", "this is no error: x"},
	} {
		if got := c.style.Format(c.text); got != c.want {
			t.Errorf("%+v.Format(%q) = %q, want %q", c.style, c.text, got, c.want)
		}
	}
}
