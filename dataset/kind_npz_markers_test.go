package dataset

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/data/tabular"
)

func TestAMarkerAmongTheTargetsOfArraysIsRejected(t *testing.T) {
	dir, y := t.TempDir(), make([]float32, 20)
	for i := range y {
		y[i] = float32(10 + i)
	}
	x := npyFile(t, "<f4", "20, 1", y)
	y[7] = -999
	for name, content := range map[string][]byte{"x.npy": x, "y.npy": npyFile(t, "<f4", "20,", y)} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		env            Env
		keeps, rejects bool
	}{
		"by default":    {rejects: true},
		"declared real": {keeps: true},
		"as in Keras":   {env: Env{LiteralArrays: true}},
		"an older run":  {env: Env{Numerics: 13}},
	} {
		c.env.CacheDir = t.TempDir()
		spec := &NPZ{Path: dir, X: "x", Y: "y", Scale: 1, KeepMarkers: c.keeps}
		train, test, err := spec.open(t.Context(), c.env)
		if err == nil {
			err = Close(train, test)
		}
		if _, isMarker := errors.AsType[*tabular.MarkerError](err); isMarker != c.rejects || !isMarker && err != nil {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}
