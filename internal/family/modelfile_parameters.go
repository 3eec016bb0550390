package family

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/hub"
)

// The keys of generation_config.json under which a run keeps the parts of its base's Modelfile. The underscore marks them as no settings.
const ollamaParametersKey, ollamaLicenseKey = "_ollama_parameters", "_ollama_license"

// keepModelfile adds the parameters and the license of a model in Ollama's store to its generation settings. Only exports use them.
func keepModelfile(generation map[string]any, stored hub.Modelfile) {
	if stored.License != "" {
		generation[ollamaLicenseKey] = stored.License
	}
	if len(stored.Parameters) > 0 {
		generation[ollamaParametersKey] = stored.Parameters
	}
}

var parameterName = regexp.MustCompile(`^\w+$`)

// neutralPenalties holds the parameters of Ollama that change even a greedy answer, with the values at which they have no effect.
var neutralPenalties = map[string]any{"repeat_penalty": 1.0, "presence_penalty": 0.0, "frequency_penalty": 0.0}

// writeParameters writes the parameters with which Ollama samples and stops as dlnode generate does. Those of a base from Ollama's store
// take precedence, and its license follows. The warnings name their penalties, and what a Modelfile cannot hold.
func writeParameters(b *strings.Builder, w *dataset.Windows) (warnings []string) {
	s := samplingOf(w)
	all := map[string]any{"temperature": s.temperature, "top_k": s.topK, "top_p": s.topP, "repeat_penalty": 1.0}
	kept, _ := w.Model.Generation[ollamaParametersKey].(map[string]any)
	maps.Copy(all, kept)
	if context, stated := all["num_ctx"].(float64); w.Length > int(context) && (stated || w.Length > ollamaContext) {
		all["num_ctx"] = float64(w.Length)
	}
	stops, _ := kept["stop"].([]any)
	for _, id := range stopTokens(w) {
		if token, _ := w.Tokenizer.Token(id); !slices.Contains(stops, any(token)) {
			stops = append(slices.Clip(stops), token)
		}
	}
	delete(all, "stop")
	if value, ok := all["typical_p"]; ok {
		delete(all, "typical_p")
		warnings = append(warnings, fmt.Sprintf("warning: the Modelfile lacks the base's PARAMETER typical_p %v, "+
			"which Ollama 0.40 rejects (pass it as an option of each request)", value))
	}
	write := func(command string, value any, valid bool) {
		if text := modelfileValue(value); text != "" && valid {
			fmt.Fprintln(b, command, text)
		} else {
			warnings = append(warnings, fmt.Sprintf("warning: the Modelfile lacks %q, whose value %.60q it cannot hold", command, fmt.Sprint(value)))
		}
	}
	for _, stop := range stops {
		write("PARAMETER stop", stop, true)
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		write("PARAMETER "+key, all[key], parameterName.MatchString(key))
		if neutral, ok := neutralPenalties[key]; ok && all[key] != neutral {
			warnings = append(warnings, fmt.Sprintf("warning: the Modelfile keeps the base's PARAMETER %s %v, which can change answers; "+
				"dlnode scores and generates without it (for the same in Ollama, set it to %v)", key, all[key], neutral))
		}
	}
	if license, ok := w.Model.Generation[ollamaLicenseKey].(string); ok {
		write("LICENSE", strings.Map(printable, license), true)
	}
	return warnings
}

// printable replaces a character that Ollama would drop from a Modelfile with a space.
func printable(r rune) rune {
	if quotable(string(r)) {
		return r
	}
	return ' '
}

// modelfileValue returns a JSON value as a Modelfile spells it, or "" if that is impossible.
func modelfileValue(value any) string {
	switch v := value.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case bool:
		return strconv.FormatBool(v)
	case string:
		if !quotable(v) {
			return ""
		} else if strings.ContainsAny(v, "\"\n") {
			return `"""` + v + `"""`
		}
		return `"` + v + `"`
	}
	return ""
}
