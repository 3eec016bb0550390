package table

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestOtherFileTypesAreReported(t *testing.T) {
	for text, want := range map[string]string{
		"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1": "save it as .xlsx",
		"%PDF-1.7\n":                       "PDF",
		"\x89PNG\r\n\x1a\n":                "an image",
		"\n<!DOCTYPE html>\n<html>":        "web page",
		"PK\x03\x04mimetypeapplication/vnd.oasis.opendocument.spreadsheetPK": "OpenDocument",
		"PK\x03\x04a.csv": "zip archive",
		"PAR1":            "Parquet file",
		"a,b\n1,2\n" + strings.Repeat("\x00", 100): "zero bytes",
		"\x01\x00\x02\xff\x07\x00\x01":             "binary file",
	} {
		if _, err := Read(t.Context(), strings.NewReader(text), "a.csv", t.TempDir(), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// A large file that is not a table is rejected without reading all of it.
func TestOtherFilesAreRejectedByTheirBeginning(t *testing.T) {
	for _, head := range []string{strings.Repeat("\x00", kindBytes), "%PDF-1.7" + strings.Repeat("x", kindBytes)} {
		rest := iotest.ErrReader(errors.New("the rest is read"))
		_, err := Read(t.Context(), io.MultiReader(strings.NewReader(head), rest), "a.csv", t.TempDir(), Options{})
		if err == nil || !strings.Contains(err.Error(), "a.csv: this is ") && !strings.Contains(err.Error(), "a.csv: not a text file") {
			t.Errorf("%q…: %v", head[:8], err)
		}
	}
}
