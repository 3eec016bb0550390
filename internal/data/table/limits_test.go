package table

import (
	"archive/zip"
	"bufio"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestALongLineEndsTheDecompression(t *testing.T) {
	t.Parallel()
	member := func(text string) string {
		var b strings.Builder
		z := gzip.NewWriter(&b)
		_, err := io.WriteString(z, text)
		check(t, errors.Join(err, z.Close()))
		return b.String()
	}
	path := filepath.Join(t.TempDir(), "rows.csv.gz")
	file := member("a,b\n1,2\n") + strings.Repeat(member(strings.Repeat("a", 1<<20)), 256)
	check(t, os.WriteFile(path, []byte(file), 0o644))
	_, err := Open(t.Context(), path, t.TempDir(), Options{})
	if !errors.Is(err, errLongLine) || !strings.Contains(err.Error(), path) {
		t.Errorf("got %v", err)
	}
}

func TestOnlyLinesThatAreRowsHaveALimit(t *testing.T) {
	t.Parallel()
	piece := strings.Repeat("a", 1<<20)
	for _, c := range []struct {
		head, between string
		want          error
	}{{"a,b\n", "", errLongLine}, {"a,b\r", "\r", nil}, {"a,b\n", "\n", nil}, {"\ufeff [{", "", nil}, {"PAR1", "", nil}} {
		parts := []io.Reader{strings.NewReader(c.head)}
		for range maxLine/len(piece) + 2 {
			parts = append(parts, strings.NewReader(piece), strings.NewReader(c.between))
		}
		if _, err := io.Copy(io.Discard, limitLines(bufio.NewReader(io.MultiReader(parts...)))); err != c.want {
			t.Errorf("%q: got %v, want %v", c.head, err, c.want)
		}
	}
}

func TestTheMemoryOfAWorkbookDependsOnItsElements(t *testing.T) {
	t.Parallel()
	const added = 10_000
	plain := book(t)
	need := func(book, name string) int64 {
		parts, err := zip.NewReader(strings.NewReader(book), int64(len(book)))
		check(t, err)
		main, err := mainParts(parts)
		check(t, err)
		for _, part := range parts.File {
			if part.Name == name {
				return libraryBytes(part, main)
			}
		}
		t.Fatalf("there is no part %s", name)
		return 0
	}
	for _, c := range []struct {
		part, end, element string
		least              int64 // bytes for each element
	}{
		{"xl/styles.xml", "</cellXfs>", "<xf/>", 400},
		{"xl/workbook.xml", "</sheets>", "<sheet/>", 400},
		{"xl/sharedStrings.xml", "</sst>", "<si/>", 160}, // although it declares fewer
	} {
		large := rewritten(t, plain, c.end, strings.Repeat(c.element, added)+c.end)
		if got := need(large, c.part) - need(plain, c.part); got < added*c.least {
			t.Errorf("%s: %d elements need %d bytes", c.part, added, got)
		}
	}
}

func TestASheetCannotHoldTooMuchAtOnce(t *testing.T) {
	t.Parallel()
	plain := book(t)
	before := func(end, text string, n int) string { return rewritten(t, plain, end, strings.Repeat(text, n)+end) }
	for want, file := range map[string]string{
		"nested more than the limit of 100 levels":  before("</row>", "<a>", maxXMLDepth),
		"a row exceeds the limit":                   before("</row>", "<a/>", maxRowElements+1),
		"more merged cells than the limit of 16384": before("</worksheet>", `<mergeCell ref="A3:A9"/>`, 20_000),
	} {
		_, err := Read(t.Context(), strings.NewReader(file), "", t.TempDir(), Options{Sheet: "People"})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
