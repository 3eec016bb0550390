package family

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
)

// How dlnode generate begins a prompt, samples and stops. A Modelfile and a GGUF file both state it, since their readers have other defaults.

// addedAround returns the tokens that the tokenizer adds before and after a text.
func addedAround(w *dataset.Windows) (before, after []int32) {
	added, whole := w.Tokenizer.Encode(nil, "", true), w.Tokenizer.Encode(nil, "a", true)
	n := 0
	for n < len(added) && added[n] == whole[n] {
		n++
	}
	return added[:n], added[n:]
}

// startToken returns the token that the tokenizer adds before a text, or "", and whether prompts begin with it. That is up to the chat
// template, if there is one.
func startToken(w *dataset.Windows) (token string, prompted bool) {
	before, _ := addedAround(w)
	if len(before) == 0 {
		return "", false
	}
	token, _ = w.Tokenizer.Token(before[0])
	prompt, err := w.Ask([]byte(`[{"role": "user", "content": "a"}]`))
	return token, w.Model.Template == "" || err == nil && slices.Index(prompt, before[0]) == 0
}

// stopTokens returns the tokens that end a generated text, including a special token that the chat template writes after an answer.
func stopTokens(w *dataset.Windows) []int32 {
	stops := w.Ends()
	l, err := layoutOf(w, false)
	if err != nil { // the Modelfile warns of it
		return stops
	}
	if after := w.Tokenizer.Encode(nil, strings.TrimSpace(l[beforeNext]), false); len(after) > 0 && !slices.Contains(stops, after[0]) {
		if token, _ := w.Tokenizer.Token(after[0]); slices.Contains(w.Tokenizer.Special(), token) {
			stops = append(stops, after[0])
		}
	}
	return stops
}

type sampling struct{ temperature, topK, topP float64 }

// samplingOf returns the settings of generation_config.json, with the defaults of transformers.
func samplingOf(w *dataset.Windows) sampling {
	s := sampling{topK: 50, topP: 1}
	if w.Model.Generation["do_sample"] != true {
		return s
	}
	s.temperature = 1
	for key, setting := range map[string]*float64{"temperature": &s.temperature, "top_k": &s.topK, "top_p": &s.topP} {
		if v, ok := w.Model.Generation[key].(float64); ok {
			*setting = v
		}
	}
	return s
}
