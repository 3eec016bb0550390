package dataset

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// LanguageSettings holds what the directory of a language model says about its texts, besides the tokenizer.
type LanguageSettings struct {
	Template   string            `json:"template,omitempty"`   // the chat template, in Jinja, with a job's choice of thinking; empty if the model has none
	Tokens     map[string]string `json:"tokens,omitempty"`     // special tokens by name, such as bos_token
	EndIDs     []int32           `json:"end_ids,omitempty"`    // the tokens that end a generated text
	Generation map[string]any    `json:"generation,omitempty"` // the contents of generation_config.json

	// System is the system prompt that nearly all training chats share. It is empty if there is none, and before numerics version 5.
	// Chats without a system prompt get it, also from the template of an export.
	System string `json:"system,omitempty"`

	// Embeddings is the number of tokens that the model knows if the tokenizer has more, as that of Gemma 3 does, and otherwise 0.
	Embeddings int `json:"embeddings,omitempty"`
}

// The files of a model's directory, as Hugging Face Transformers writes them.
const (
	tokenizerConfigFile  = "tokenizer_config.json"
	templateFile         = "chat_template.jinja"
	generationConfigFile = "generation_config.json"
)

// OpenWindows returns the preprocessing of a language model for sequences of the given length. path is the model's directory, or the
// tokenizer file in it. Only the tokenizer must exist.
func OpenWindows(path string, length int) (*Windows, error) {
	tok, err := tokenizer.Open(path)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		path = filepath.Dir(path)
	}
	w := &Windows{Tokenizer: tok, Length: length, Model: &LanguageSettings{Tokens: map[string]string{}}}
	if err := cmp.Or(w.Model.readTokens(path), w.Model.readGeneration(path)); err != nil {
		return nil, err
	}
	if w.EndToken = w.Model.Tokens["eos_token"]; w.EndToken == "" && len(w.Model.EndIDs) > 0 {
		w.EndToken, _ = tok.Token(w.Model.EndIDs[0])
	}
	if err := w.validate(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return w, nil
}

// openWindows is OpenWindows for a job that names a tokenizer, which may be that of its pretrained model with another template.
func (env Env) openWindows(path string, length int) (*Windows, error) {
	w, err := OpenWindows(env.at(path), length)
	if f := env.Fitted; err == nil && f != nil && f.Preprocess != nil && f.Preprocess.Windows != nil && f.Preprocess.Windows.Model != nil {
		w.Model.Embeddings = f.Preprocess.Windows.Model.Embeddings
	}
	return w, err
}

// readTokens reads the special tokens and the chat template.
func (s *LanguageSettings) readTokens(dir string) error {
	var config map[string]any
	if err := cmp.Or(readSettings(dir, "special_tokens_map.json", &config), readSettings(dir, tokenizerConfigFile, &config)); err != nil {
		return err
	}
	for _, name := range []string{"bos_token", "eos_token", "unk_token", "sep_token", "pad_token", "cls_token", "mask_token"} {
		if added, ok := config[name].(map[string]any); ok {
			config[name] = added["content"]
		}
		if token, ok := config[name].(string); ok {
			s.Tokens[name] = token
		}
	}
	s.Template, _ = config["chat_template"].(string)
	named, _ := config["chat_template"].([]any)
	for _, entry := range named {
		if t, _ := entry.(map[string]any); t["name"] == "default" {
			s.Template, _ = t["template"].(string)
		}
	}
	text, err := files.Root(dir).ReadFile(templateFile, tokenizer.MaxFile)
	s.Template = cmp.Or(string(text), s.Template)
	return files.IgnoreMissing(err)
}

// readGeneration reads the generation settings. Without them, the end tokens are those of the model's configuration.
func (s *LanguageSettings) readGeneration(dir string) error {
	var config map[string]any
	if err := cmp.Or(readSettings(dir, "config.json", &config), readSettings(dir, generationConfigFile, &config), readSettings(dir, generationConfigFile, &s.Generation)); err != nil {
		return err
	}
	if text, nested := config["text_config"].(map[string]any); nested && config["eos_token_id"] == nil { // the layout of a model that also has a vision part
		config = text
	}
	ends, several := config["eos_token_id"].([]any)
	if !several && config["eos_token_id"] != nil {
		ends = []any{config["eos_token_id"]}
	}
	for _, end := range ends {
		id, ok := end.(float64)
		if !ok || !isClass(float32(id), maxToken) {
			return fmt.Errorf("%s: eos_token_id is %v, want a token ID or a list of them", dir, config["eos_token_id"])
		}
		s.EndIDs = append(s.EndIDs, int32(id))
	}
	return nil
}

// readSettings adds the fields of a JSON file to settings, if the file exists.
func readSettings(dir, name string, settings *map[string]any) error {
	text, err := files.Root(dir).ReadFile(name, tokenizer.MaxFile)
	if err != nil {
		return files.IgnoreMissing(err)
	}
	if err := files.DecodeJSON(text, settings, files.AnyValue); err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(dir, name), err)
	}
	return nil
}

// Files returns the files from which [OpenWindows] and Hugging Face Transformers read w, by name.
func (w *Windows) Files() (map[string][]byte, error) {
	s, all := cmp.Or(w.Model, &LanguageSettings{}), map[string][]byte{}
	config, generation := map[string]any{"tokenizer_class": "PreTrainedTokenizerFast"}, map[string]any{}
	maps.Copy(generation, s.Generation)
	if ends := w.Ends(); len(ends) > 0 {
		config["eos_token"], _ = w.Tokenizer.Token(ends[0])
		generation["eos_token_id"] = ends
	}
	for name, token := range s.Tokens {
		config[name] = token
	}
	if s.Template != "" {
		all[templateFile] = []byte(chat.WithSystem(s.Template, s.System))
	}
	var errs [3]error
	all["tokenizer.json"], errs[0] = w.Tokenizer.MarshalJSON()
	all[tokenizerConfigFile], errs[1] = json.MarshalIndent(config, "", "  ")
	all[generationConfigFile], errs[2] = json.MarshalIndent(generation, "", "  ")
	return all, errors.Join(errs[:]...)
}

// Ends returns the tokens that end a generated text.
func (w *Windows) Ends() []int32 {
	ids := slices.Clone(cmp.Or(w.Model, &LanguageSettings{}).EndIDs)
	if id, ok := w.End(); ok && !slices.Contains(ids, id) {
		ids = append(ids, id)
	}
	return ids
}

// Ask returns the tokens from which the model generates its answer. messages is a JSON list of objects with a role and a content.
// Special tokens in a content are read as text, except in the assistant's messages.
func (w *Windows) Ask(messages []byte) ([]int32, error) { return w.AskWith(messages, ChatOptions{}) }

// ChatOptions are what a chat template gets besides the messages. Tools holds the definitions of tools in JSON, and NoThinking
// switches thinking off.
type ChatOptions = chat.Options

// AskWith is like [Windows.Ask] with options. It fails for one that the template does not use.
func (w *Windows) AskWith(messages []byte, o ChatOptions) ([]int32, error) {
	e, err := w.chatEncoder()
	if err != nil {
		return nil, err
	}
	return e.Prompt(messages, o)
}

// Render returns the text of a chat, as apply_chat_template does. messages is as in [Windows.Ask]. If prompt is set, the text ends with
// the start of an answer.
func (w *Windows) Render(messages []byte, prompt bool) (string, error) {
	e, err := w.chatEncoder()
	if err != nil {
		return "", err
	}
	c, err := chat.Parse(chat.Row{Messages: messages})
	if err != nil {
		return "", err
	}
	return e.Text(c, prompt)
}

// TemplateTokens returns the special tokens that the chat template adds to a question and its answer, in ascending order.
func (w *Windows) TemplateTokens() ([]int32, error) {
	e, err := w.chatEncoder()
	return e.Markup(), err
}

// classes returns the number of token IDs that samples may have.
func (w *Windows) classes() int {
	return cmp.Or(cmp.Or(w.Model, &LanguageSettings{}).Embeddings, w.Tokenizer.Size())
}

// CheckTokens returns an error if the model has no embedding for one of the tokens.
func (w *Windows) CheckTokens(ids []int32) error {
	if len(ids) > 0 && int(slices.Max(ids)) >= w.classes() {
		token, _ := w.Tokenizer.Token(slices.Max(ids))
		return fmt.Errorf("the text contains the token %s, for which the model has no embedding", token)
	}
	return nil
}

// chatEncoder compiles the chat template, if there is one.
func (w *Windows) chatEncoder() (e chat.Encoder, err error) {
	e = chat.Encoder{Tokenizer: w.Tokenizer, EndToken: w.EndToken}
	if w.Model != nil && w.Model.Template != "" {
		e.Template, err = chat.Compile(chat.WithSystem(w.Model.Template, w.Model.System), w.Model.Tokens)
	}
	return e, err
}
