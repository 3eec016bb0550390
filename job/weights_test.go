package job

import (
	"bytes"
	"strings"
	"testing"
)

const pretrained = "data: mnist\nmodel: [flatten, {dense: {units: 10, activation: softmax}}]\nloss: sparse_categorical_crossentropy\n"

func TestTheFileOfWeightsIsNoPartOfTheJob(t *testing.T) {
	digest := strings.Repeat("0a", 32)
	want := canonicalOf(t, []byte(pretrained+"weights: a.pt\n"))
	for _, same := range []string{"weights: {from: b.npz}", "weights: {from: b.npz, sha256: " + digest + "}", "weights: {from: x, layers: [], rename: {}}"} {
		if got := canonicalOf(t, []byte(pretrained+same)); !bytes.Equal(got, want) {
			t.Errorf("%s is another job: %v", same, Diff(got, want))
		}
	}
	for _, other := range []string{"", "weights: {from: a.pt, skip_mismatch: true}", "weights: {from: a.pt, layers: dense}", "weights: {from: a.pt, rename: {fc: dense}}"} {
		if got := canonicalOf(t, []byte(pretrained+other)); bytes.Equal(got, want) {
			t.Errorf("%s is the same job", other)
		}
	}
}

func TestRenamesHaveNoOrder(t *testing.T) {
	a, err := Parse("job.yaml", []byte(pretrained+"weights: {from: a.pt, rename: {fc: dense, 0: conv2d, 'layer*.*': 'block*_*'}}"))
	if err != nil {
		t.Fatal(err)
	}
	var shown bytes.Buffer
	if err := a.Show(&shown); err != nil {
		t.Fatal(err)
	}
	if got := canonicalOf(t, shown.Bytes()); !bytes.Equal(got, a.Canonical()) {
		t.Errorf("shown as another job: %v\n%s", Diff(got, a.Canonical()), shown.String())
	}
	m, err := Restore(a.Canonical())
	if err != nil || !bytes.Equal(m.Canonical(), a.Canonical()) {
		t.Errorf("restored as another job (%v)", err)
	}
	if b := canonicalOf(t, []byte(pretrained+"weights: {rename: {'layer*.*': 'block*_*', '0': conv2d, fc: dense}, from: b}")); !bytes.Equal(b, a.Canonical()) {
		t.Errorf("another order is another job: %v", Diff(b, a.Canonical()))
	}
}

func TestMistakesInWeights(t *testing.T) {
	for text, want := range map[string]string{
		"weights: {}":                                  `weights.from: "" is not allowed (want a weights file`,
		"weights: {from: a, sha256: abc}":              "want 64 hexadecimal digits",
		"weights: {from: a, rename: [fc]}":             "want a map of names such as {fc: dense}",
		"weights: {from: a, rename: {fc: [a]}}":        "want a map of names such as {fc: dense}",
		"weights: {from: a, rename: {'a*': 'b*_*'}}":   "at most as many * in the second name",
		"weights: {from: a, skip_missmatch: true}":     "did you mean skip_mismatch?",
		"weights: {from: a, layers: {dense: true}}":    "want a list",
		"weights: {from: a, rename: {fc: a, 'fc': b}}": "given twice",
	} {
		if _, err := Parse("job.yaml", []byte(pretrained+text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
