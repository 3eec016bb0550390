package infer

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
)

func TestGenerationSettingsAreAppliedOrReported(t *testing.T) {
	for config, want := range map[string]struct {
		Sampling
		warning string
	}{
		`{"temperature": 0.5, "_from_model_config": true, "num_beams": 1}`: {},
		`{"do_sample": true}`: {Sampling{Temperature: 1, TopK: 50, TopP: 1}, ""},
		`{"do_sample": true, "temperature": 0.5, "top_p": 0.8, "max_new_tokens": 9}`: {Sampling{Temperature: 0.5, TopK: 50, TopP: 0.8, MaxTokens: 9}, ""},
		`{"repetition_penalty": 1.1}`: {Sampling{}, "repetition_penalty (1.1) is applied only if"},
		`{"suppress_tokens": [1]}`:    {Sampling{}, "suppress_tokens ([1]) is not supported"},
	} {
		settings := &dataset.LanguageSettings{}
		if err := json.Unmarshal([]byte(config), &settings.Generation); err != nil {
			t.Fatal(err)
		}
		m := &Model{pre: &dataset.Preprocessing{Preprocess: &dataset.Preprocess{Windows: &dataset.Windows{Model: settings}}}}
		got, warnings := m.DefaultSampling()
		if all := strings.Join(warnings, "\n"); got != want.Sampling || !strings.Contains(all, want.warning) || want.warning == "" && all != "" {
			t.Errorf("%s: %+v, %q", config, got, warnings)
		}
	}
}
