package files

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"strings"
	"testing"
)

func TestAValueIsReadAsWrittenOrNotAtAll(t *testing.T) {
	type pair struct{ A, B int }
	path := filepath.Join(t.TempDir(), "pair.json")
	if _, err := ReadJSON[pair](path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Read of a missing file: %v", err)
	}
	if got, err := ReadOptionalJSON[*pair](path); got != nil || err != nil {
		t.Errorf("ReadOptional of a missing file: %v, %v", got, err)
	}
	if err := WriteJSON(path, pair{1, 2}); err != nil {
		t.Fatal(err)
	}
	if WriteJSON(path, math.NaN()) == nil {
		t.Error("NaN was written")
	}
	if got, err := ReadOptionalJSON[pair](path); got != (pair{1, 2}) || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
	if err := WriteJSON(path, map[string]any{"A": 1, "B": "two"}); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadOptionalJSON[pair](path); got != (pair{}) || err == nil || !strings.HasPrefix(err.Error(), path) {
		t.Errorf("an invalid file: %v, %v", got, err)
	}
}
