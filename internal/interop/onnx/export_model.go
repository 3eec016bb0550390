package onnx

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// Model is an exported model that can be written as an ONNX file.
type Model struct {
	Inputs  []Input
	Outputs []Output

	file *onnxpb.ModelProto
}

// Encode returns the content of the file. It is deterministic: the same checkpoint gives the same bytes.
func (m *Model) Encode() ([]byte, error) {
	if size := proto.Size(m.file); size > onnxpb.MaxFile {
		return nil, fmt.Errorf("the model needs %d bytes, but the ONNX size limit is %d bytes", size, onnxpb.MaxFile)
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(m.file)
}

// Python returns a Python program that runs the model in the given file with ONNX Runtime.
func (m *Model) Python(file string) string {
	modules := "numpy, onnxruntime"
	var feed []string
	for _, in := range m.Inputs {
		for _, module := range []string{"PIL.Image", "torchvision"} {
			if strings.Contains(in.Example, module+".") && !strings.Contains(modules, module) {
				modules += ", " + module
			}
		}
		feed = append(feed, fmt.Sprintf("%q: %s", in.Name, in.Example))
	}
	result := ""
	if len(m.Outputs) == 1 {
		result = "[0]"
	}
	if slices.ContainsFunc(m.Inputs, func(in Input) bool { return strings.Contains(in.Example, "tokenizer.") }) {
		return fmt.Sprintf("import numpy, onnxruntime, tokenizers\n"+
			"model = onnxruntime.InferenceSession(%q)\n"+
			"tokenizer = tokenizers.Tokenizer.from_str(model.get_modelmeta().custom_metadata_map[\"tokenizer\"])\n"+
			"x = {%s}\nprint(model.run(None, x)%s)\n", file, strings.Join(feed, ", "), result)
	}
	return fmt.Sprintf("import %s\nx = {%s}\nprint(onnxruntime.InferenceSession(%q).run(None, x)%s)\n", modules, strings.Join(feed, ", "), file, result)
}

// describe adds metadata that callers need and that is not part of the graph.
func (m *Model) describe(snap *checkpoint.Snapshot, prep *dataset.Preprocessing) {
	props := map[string]string{} // a later entry replaces the description of an input of the same name, such as a column named text
	for _, in := range m.Inputs {
		props[in.Name] = in.Content
	}
	for _, out := range m.Outputs {
		key := "class_names"
		if len(m.Outputs) > 1 {
			key += "/" + out.Name
		}
		if len(out.Classes) > 0 {
			props[key] = encoded(out.Classes)
		}
	}
	if prep.Preprocess != nil {
		text, windows := prep.Preprocess.Text, prep.Preprocess.Windows
		if t := prep.Preprocess.Table; t != nil {
			describeTable(props, t)
			text = t.Tokenizer
		}
		if prep.BlendsImages() {
			props["transparency"] = picture.BlendRule
		}
		switch {
		case windows != nil:
			props["tokenizer"] = encoded(windows.Tokenizer)
		case text != nil && text.Subwords != nil:
			props["tokenizer"] = encoded(text.Subwords.ForRows(text.MaxLen))
		case text != nil:
			props["text"] = encoded(text)
		}
	}
	props["run_fingerprint"] = hex.EncodeToString(snap.Trajectory[:])
	props["step"] = strconv.FormatUint(snap.Step, 10)
	maps.Copy(props, provenance(snap))
	m.file.MetadataProps = props
}

// encoded returns the JSON encoding of a value that can always be encoded.
func encoded(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic("onnx: encode metadata: " + err.Error())
	}
	return string(b)
}
