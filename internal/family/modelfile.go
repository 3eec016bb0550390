package family

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// writeModelfile writes a Modelfile. If the one at path differs, the user may have edited it, so it is kept under a new name.
func writeModelfile(path, text string) (notes []string, err error) {
	old, err := files.ReadStored(path, files.MaxText)
	if files.IgnoreMissing(err) != nil {
		return nil, err
	}
	if err == nil && string(old) != text {
		kept := path + oldSuffix
		for n := 2; files.Exists(kept); n++ {
			kept = path + oldSuffix + strconv.Itoa(n)
		}
		if err := files.Write(kept, bytes.NewReader(old)); err != nil {
			return nil, err
		}
		notes = append(notes, "the previous Modelfile differs from the new one, and is kept as "+kept)
	}
	return notes, files.Write(path, strings.NewReader(text))
}

// modelfile returns the Modelfile with which Ollama prompts a model, samples and stops as dlnode generate does. from is the relative
// path of the model. The warnings say where it falls short of that.
func modelfile(from string, w *dataset.Windows, context int) (text string, warnings []string) {
	var b strings.Builder
	fmt.Fprintf(&b, "# Usage: ollama create NAME -f THIS_FILE\nFROM %s\n", escape.Line(from))
	warnings = templateWarnings(w.Model.Template)
	if strings.ContainsFunc(from, escape.IsControl) {
		const text = "warning: a Modelfile cannot name the file %q (export to a name without control characters)"
		warnings = append(warnings, fmt.Sprintf(text, from))
	}
	if w.Model.Template == "" {
		b.WriteString("TEMPLATE {{ .Prompt }}\n")
	} else if template, caveats, err := ollamaTemplate(w); err != nil {
		warnings = append(warnings, fmt.Sprintf("warning: the Modelfile has no TEMPLATE, so add one before you use Ollama: %v", err))
	} else {
		warnings = append(warnings, caveats...)
		if system := chat.SystemOf(templateAsTrained(w)); system != "" && quotable(system) { // the template also has it, as its default
			fmt.Fprintf(&b, "SYSTEM \"\"\"%s\"\"\"\n", system)
		}
		fmt.Fprintf(&b, "TEMPLATE \"\"\"%s\"\"\"\n", template)
	}
	warnings = append(warnings, writeParameters(&b, w)...)
	if context > max(w.Length, ollamaContext) {
		fmt.Fprintf(&b, "# Ollama truncates a chat to num_ctx tokens, and allocates memory for all of them. The model allows:\n# PARAMETER num_ctx %d\n", context)
	}
	return b.String(), warnings
}

// templateWarnings names the features of a chat template that a [layout] lacks. From its version 0.30 on, Ollama
// prefers the Jinja template of a GGUF file if that template has more features.
func templateWarnings(template string) (warnings []string) {
	const wayOut = " (run a GGUF export with a later Ollama or with llama-server, which apply the model's own chat template)"
	if strings.Contains(template, "tools") || strings.Contains(template, "tool_calls") {
		warnings = append(warnings, "warning: the Modelfile does not cover tools, so Ollama before 0.30 rejects requests with tools, and drops tool calls and their results"+wayOut)
	}
	return warnings
}

// importNote says how the directory of a chat model gets into Ollama. Version 0.40 imports a directory only with its
// engine MLX, and version 0.24 changes the tokens of some models.
func (a *architecture) importNote(w *dataset.Windows) string {
	_, err := gguf.ReadVocabulary(w.Tokenizer)
	if err := cmp.Or(a.err, err); err != nil {
		return fmt.Sprintf("warning: %v; run the model with transformers or dlnode generate", err)
	}
	return "for Ollama, export to FILE.gguf: depending on its version and the computer, " +
		"it may reject this directory or split texts into other tokens"
}

// ollamaContext is the smallest default of Ollama's context length, in tokens.
const ollamaContext = 4096

// quotable reports whether a text can stand between triple quotes. A Modelfile has no escapes, and Ollama drops unprintable characters.
func quotable(text string) bool {
	return !strings.Contains(text, `"""`) && !strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !strconv.IsPrint(r) })
}
