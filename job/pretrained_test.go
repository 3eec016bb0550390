package job

import (
	"strings"
	"testing"
)

func TestPretrainedReplacesModelAndWeights(t *testing.T) {
	t.Parallel()
	for lines, want := range map[string]string{
		"pretrained: owner/name@v1":                 "",
		"pretrained: {head: embedding}":             "job.yaml:3: pretrained.from: missing",
		"pretrained: {from: m, head: tokens}":       `pretrained.head: "tokens" is not allowed`,
		"pretrained: {from: m, dropout: 1}":         "pretrained.dropout: 1 is not allowed",
		"pretrained: m\nmodel: [flatten]":           "job.yaml:4: model: cannot be combined with pretrained",
		"pretrained: m\nweights: model.safetensors": "job.yaml:4: weights: cannot be combined with pretrained",
	} {
		_, err := Parse("job.yaml", []byte("data: mnist\nloss: mse\n"+lines))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got the error %v, want %q", lines, err, want)
		}
	}
}

func TestARunRecordsTheNameOfItsModelButNoPath(t *testing.T) {
	t.Parallel()
	for from, want := range map[string]string{
		"owner/name@refs/pr/1": "owner/name@refs/pr/1", "/home/a/bert/": "bert", "../bert": "bert", "/bert": "bert", "bert/": "bert",
		"https://huggingface.co/owner/name": "owner/name", "hf.co/owner/name/tree/v1": "owner/name@v1",
	} {
		if got := (&Pretrained{From: from}).Name(); got != want {
			t.Errorf("%s: got %s, want %s", from, got, want)
		}
	}
}

func TestPEFTsNamesOfModulesSelectLayers(t *testing.T) {
	t.Parallel()
	const origin = `{"tensors": [{"name": "h.0.attn.c_attn.weight", "shape": [2, 4], "ours": ["b/query/kernel", "b/key/kernel"]},
		{"name": "h.0.key.weight", "shape": [2], "ours": ["b/norm/scale"]}, {"name": "lm_head.weight", "shape": [2, 2], "ours": ["lm_head/kernel"]},
		{"name": "score.weight", "shape": [2, 2], "ours": ["classifier/kernel"], "head": true}]}`
	for name, want := range map[string]string{"c_attn": "b/query b/key", "all-linear": "b/query b/key", "key": "key", "attn": "attn", "score": "score"} {
		if got := strings.Join(peftLayers([]string{name}, origin, false), " "); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
