package family

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Adapter is a LoRA adapter in the format of PEFT.
type Adapter struct {
	Base string // the directory of its base model, or a name on the Hub with the revision

	dir    *directory
	alpha  float64
	alphas map[string]float64 // by the pattern of a module's name
	rslora bool
	head   Head             // that of the model, if the adapter has trained one
	tokens map[string][]int // trainable_token_indices by the end of a module's name; "" matches all
}

// formerNames holds the patterns of the models that the Hub published without an owner, by their present owner.
var formerNames = map[string]string{
	"openai-community": `gpt2(-medium|-large|-xl)?`, "google-bert": `bert-(base|large)-[\w-]+`,
	"distilbert": `distilgpt2|distilroberta-base|distilbert-base-[\w-]+`, "FacebookAI": `(xlm-)?roberta-(base|large)`,
}

// OpenAdapter reads the settings of an adapter. The error lists all settings that can't be applied.
func OpenAdapter(dir string) (*Adapter, error) {
	d := newDirectory(dir)
	c := d.settings(AdapterFile)
	c.oneOf("peft_type", "", "LORA")
	if d.failed() != nil {
		return nil, d.failed()
	}
	a := &Adapter{
		Base: get(c, "base_model_name_or_path", ""), dir: d, rslora: get(c, "use_rslora", false),
		alpha: get(c, "lora_alpha", 8.0), alphas: get[map[string]float64](c, "alpha_pattern", nil),
	}
	for owner, names := range formerNames {
		if regexp.MustCompile("^("+names+")$").MatchString(a.Base) && !files.Exists(a.Base) {
			a.Base = owner + "/" + a.Base
		}
	}
	if revision := get(c, "revision", ""); a.Base == "" {
		c.reject("base_model_name_or_path", "the name or the directory of the model that was adapted")
	} else if revision != "" && hub.IsName(a.Base, "") {
		a.Base += "@" + revision
	}
	if _, list := get[any](c, tokensKey, nil).([]any); list {
		a.tokens = map[string][]int{"": get[[]int](c, tokensKey, nil)}
	} else {
		a.tokens = get[map[string][]int](c, tokensKey, nil)
	}
	c.only("task_type", "CAUSAL_LM", "SEQ_CLS", "TOKEN_CLS", "FEATURE_EXTRACTION")
	a.head = Classifier
	if get(c, "task_type", "") == "TOKEN_CLS" {
		a.head = Tagger
	}
	c.only("init_lora_weights", true, false, "gaussian", "eva", "orthogonal") // the others change the weights of the base model
	// The names and shapes of the adapter's tensors tell the same as these.
	c.harmless("r", "rank_pattern", "target_modules", "exclude_modules", "layers_to_transform", "layers_pattern", "modules_to_save", "bias", "fan_in_fan_out")
	c.harmless("lora_dropout", "inference_mode", "auto_mapping", "peft_version", "megatron_core", "qalora_group_size", "eva_config", "runtime_config")
	for _, key := range slices.Sorted(maps.Keys(c.values)) {
		if !c.known[key] { // it turns on a variant of LoRA, such as use_dora
			c.only(key, false, struct{}{}, []int{})
		}
	}
	return a, d.failed()
}

// Identify returns the adapter as a model without files, with its digest on a base. It fails if the adapter was trained
// on another base, and adds a doubt if that is unknown.
func (a *Adapter) Identify(ctx context.Context, adapter, base *hub.Model, adapterWeights string) (*hub.Model, error) {
	var metadata map[string]string
	unread := withOpened(adapterWeights, weights.Open, func(f *weights.File) (err error) {
		metadata, err = f.Metadata()
		return err
	})
	own, errOwn := adapter.Digest(ctx)
	below, errBase := base.Digest(ctx)
	if err := cmp.Or(unread, errOwn, errBase); err != nil {
		return nil, err
	}
	digest := sha256.Sum256(fmt.Appendln(nil, own, below, a.alpha, a.alphas, a.rslora, a.tokens))
	m := &hub.Model{Name: adapter.Name, KnownDigest: hex.EncodeToString(digest[:]), Doubts: base.Doubts}
	switch trainedOn := metadata[baseDigestKey]; {
	case trainedOn == "" && base.IsLocal():
		m.Doubts = append(m.Doubts, fmt.Sprintf("the adapter %s records only the name of its base, so %s can't be verified", m.Name, a.Base))
	case trainedOn != "" && trainedOn != below:
		const text = "%s differs from the base that the adapter %s was trained on " +
			"(set base_model_name_or_path in its %s to that base, or export its run without --adapter)"
		return nil, fmt.Errorf(text, a.Base, m.Name, AdapterFile)
	}
	return m, nil
}

// Merge writes a model directory: that of the base model, with the adapter's tokenizer and labels, and with the adapter added to its
// weights. It holds one tensor in memory at a time.
func (a *Adapter) Merge(dir, adapterWeights, baseDir, baseWeights string) error {
	d, all := openDirectory(baseDir), contents{}
	for _, from := range []string{baseDir, a.dir.path} {
		if _, err := os.Stat(filepath.Join(from, tokenizerConfigFile)); err == nil { // the settings of two tokenizers don't mix
			maps.DeleteFunc(all, func(name string, _ io.WriterTo) bool {
				return name == specialTokensFile || name == addedTokensFile || path.Ext(name) == ".jinja"
			})
		}
		for _, pattern := range append([]string{"*config*.json", "[0-9]*_*/config.json", "*.jinja", modulesFile, tokenizerFile, EmbeddingHeadFiles}, Companions...) {
			names, _ := fs.Glob(os.DirFS(from), pattern) // the patterns are valid
			for _, name := range names {
				content, err := files.Root(from).ReadFile(name, tokenizer.MaxFile)
				d.fail(err)
				all[name] = bytes.NewReader(content)
			}
		}
	}
	delete(all, AdapterFile)
	return withOpened(adapterWeights, weights.Open, func(own *weights.File) (err error) {
		m := &merger{Adapter: a, own: own}
		if m.base, err = weights.Open(baseWeights); err != nil {
			return err
		}
		defer m.base.Close() // read-only
		config, err := m.plan(string(d.kept[ConfigFile]), string(d.read(processorFile)))
		if err := cmp.Or(d.failed(), a.dir.failed(), err); err != nil {
			return err
		}
		all[ConfigFile], all[weightsFile] = indented(config), safetensors.Stream{Tensors: m.merged, DType: "float32"}
		return writeDirectory(dir, all)
	})
}

// merger finds the tensors of an adapter that belong to each tensor of its base model.
type merger struct {
	*Adapter
	own, base *weights.File
	model     *Model
	left      map[string]weights.Tensor // the adapter's tensors that are not used yet, by key
	merged    []safetensors.Lazy
	scratch   kernel.Scratch
}

// key returns the name of a tensor without the parts in which PEFT and the versions of transformers differ.
func (m *merger) key(name string) string {
	name = strings.NewReplacer(peftPrefix, "", ".base_layer.", ".", ".token_adapter.", ".", ".modules_to_save.", ".", textPart, ".").Replace(name)
	return strings.TrimPrefix(m.model.loaded(Tensor{Name: name}).Name, m.model.prefix)
}

// take returns a tensor of the adapter, and marks it as used. A tensor that the adapter lacks has no name.
func (m *merger) take(name string) weights.Tensor {
	defer delete(m.left, m.key(name))
	return m.left[m.key(name)]
}

// plan lists the merged tensors, and returns their config.json. It fails if a tensor of the adapter has no place in the model.
func (m *merger) plan(config, processor string) (_ string, err error) {
	if m.model, err = describe(inMemory(config, processor), Options{Head: m.head}); err != nil {
		return "", err
	}
	m.left = map[string]weights.Tensor{}
	for _, t := range m.own.Tensors() {
		if !strings.Contains(t.Name, ".original_module.") { // what a saved module has replaced
			m.left[m.key(t.Name)] = t
		}
	}
	edits := map[string]any{}
	output := m.model.Tensors[max(0, slices.IndexFunc(m.model.Tensors, func(t Tensor) bool { return slices.Contains(t.Ours, OutputLayer+"/kernel") }))]
	if head, ok := m.left[m.key(output.Name)]; ok && output.Head && len(head.Shape) > 0 {
		edits = m.labels(head.Shape[0])
	} else if m.model, err = describe(inMemory(config, processor), Options{}); err != nil { // the base model keeps its head, or has none
		return "", err
	}
	if err := m.model.match(m.base); err != nil {
		return "", err
	}
	rows := m.model.Tensors
	if m.model.Head == Language {
		if head, ok := m.untiedHead(rows); ok {
			rows, edits["tie_word_embeddings"] = append(rows, head), false
		}
		if saved := m.left[m.key(rows[0].Name)]; len(saved.Shape) == 2 { // the embeddings, to which tokens may have been added
			edits["vocab_size"] = saved.Shape[0]
		}
	}
	for _, t := range rows {
		m.add(t)
	}
	if len(m.left) > 0 {
		return "", fmt.Errorf("these tensors have no place in %s: %s", m.Base, field.FirstFew(slices.Sorted(maps.Keys(m.left))))
	}
	return edited(m.model.Files[ConfigFile], edits)
}

// labels returns the values of config.json for a classifier that the adapter has trained.
func (m *merger) labels(outputs int) map[string]any {
	c, edits := m.dir.settings(labelsFile), map[string]any{}
	c.inherit(m.dir.settings(ConfigFile)) // some trainers save that of the adapted model
	if outputs != m.model.Outputs && m.model.Type != timmType {
		edits["num_labels"], edits["id2label"], edits["label2id"], edits["problem_type"] = outputs, nil, nil, nil
	}
	for _, key := range []string{"id2label", "label2id", "problem_type", "num_classes", "label_names"} {
		if c.has(key) {
			edits[key], edits[oldActivationKey], edits["sentence_transformers"] = c.values[key], nil, nil
		}
	}
	return edits
}

// untiedHead returns a row for the head of a language model that shares its embeddings, if the adapter changes either of them. PEFT
// changes each on its own, except for trainable tokens.
func (m *merger) untiedHead(rows []Tensor) (head Tensor, ok bool) {
	head = Tensor{Name: "lm_head.weight", From: rows[0].source(), Shape: rows[0].Shape, Axes: linearAxes}
	if slices.ContainsFunc(rows, func(t Tensor) bool { return t.Name == head.Name }) {
		return head, false
	}
	if m.tokens != nil {
		m.take(head.module() + tokensSuffix) // a copy
		return head, false
	}
	return head, slices.ContainsFunc(slices.Collect(maps.Keys(m.left)), func(key string) bool {
		return strings.HasPrefix(key, head.module()+".") || strings.HasPrefix(key, m.key(rows[0].module())+".")
	})
}

// add lists the merged tensor of a row: that of the base model or its replacement, with the low-rank update and the trained rows.
func (m *merger) add(t Tensor) {
	file, source := m.own, m.take(t.Name)
	if source.Name == "" {
		file = m.base
		if source, _ = file.Find(t.source()); source.Name == "" {
			return // a part of a head that neither has
		}
	}
	var a, b, rows weights.Tensor
	if len(source.Shape) >= 2 {
		lora := t.module() + ".lora_%s.weight"
		if len(t.Ours) > 0 && path.Base(t.Ours[0]) == "embeddings" {
			lora = t.module() + ".lora_embedding_%s"
		}
		a, b, rows = m.take(fmt.Sprintf(lora, "A")), m.take(fmt.Sprintf(lora, "B")), m.take(t.module()+tokensSuffix)
	}
	t.Shape = source.Shape
	m.merged = append(m.merged, safetensors.Lazy{Name: t.Name, Shape: t.Shape, Data: func() ([]float32, error) {
		w, err := file.Read(source)
		if err == nil && a.Name+b.Name != "" {
			err = m.addProduct(w, t, a, b)
		}
		if err == nil && rows.Name != "" {
			err = m.replaceRows(w, t, rows)
		}
		return w, err
	}})
}

// addProduct adds scale·B·A to the weight w of a row. A is [rank, in…] and B is [out, rank, 1…].
func (m *merger) addProduct(w []float32, t Tensor, a, b weights.Tensor) error {
	out, inputsAsRows := t.Shape[0], len(t.Axes) == 0
	if inputsAsRows {
		out = t.Shape[1]
	}
	in := len(w) / max(1, out)
	rank := a.Elements() / max(1, in)
	if len(a.Shape) < 2 || len(b.Shape) < 2 || rank == 0 || a.Shape[0] != rank || a.Elements() != rank*in || b.Elements() != out*rank {
		return fmt.Errorf("%s %v does not fit lora_A %v and lora_B %v (is %s the base of this adapter?)", t.Name, t.Shape, a.Shape, b.Shape, m.Base)
	}
	module, _, _ := strings.Cut(strings.TrimPrefix(a.Name, peftPrefix), ".lora_")
	scale, err := m.scale(module, rank)
	down, errA := m.own.Read(a)
	up, errB := m.own.Read(b)
	if err := cmp.Or(err, errA, errB); err != nil {
		return err
	}
	kernel.Scale(up, up, scale)
	if inputsAsRows {
		kernel.Gemm(&m.scratch, true, true, in, out, rank, down, in, up, rank, w, out, true)
	} else {
		kernel.Gemm(&m.scratch, false, false, out, in, rank, up, rank, down, in, w, in, true)
	}
	return nil
}

// scale returns the factor of a module's low-rank update.
func (a *Adapter) scale(module string, rank int) (float32, error) {
	alpha, matched := a.alpha, false
	for pattern, value := range a.alphas {
		switch ok, err := regexp.MatchString(`^(.*\.)?(`+pattern+`)$`, module); {
		case err != nil:
			return 0, fmt.Errorf("alpha_pattern: %w", err)
		case ok && matched && value != alpha:
			return 0, fmt.Errorf("alpha_pattern has several values for %s", module)
		case ok:
			alpha, matched = value, true
		}
	}
	if a.rslora {
		return float32(alpha / math.Sqrt(float64(rank))), nil
	}
	return float32(alpha / float64(rank)), nil
}

// replaceRows replaces the rows of the trainable tokens in the weight w of a row.
func (m *merger) replaceRows(w []float32, t Tensor, rows weights.Tensor) error {
	var ids []int
	for _, end := range slices.Sorted(maps.Keys(m.tokens)) {
		if strings.HasSuffix(t.module(), end) {
			ids = m.tokens[end]
		}
	}
	width := t.Shape[1]
	if len(ids) == 0 || !slices.Equal(rows.Shape, []int{len(ids), width}) || slices.Min(ids) < 0 || slices.Max(ids) >= t.Shape[0] {
		return fmt.Errorf("%s %v does not fit %s %v and their rows %v", t.Name, t.Shape, tokensKey, ids, rows.Shape)
	}
	x, err := m.own.Read(rows)
	for i := 0; i < len(ids) && err == nil; i++ {
		copy(w[ids[i]*width:], x[i*width:][:width])
	}
	return err
}
