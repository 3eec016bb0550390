"""Writes the tiny image models and their two images. See record.py; this script also needs timm==1.0.32."""

import numpy as np
import timm
import transformers as hf
from PIL import Image

from record import fresh, here, record, scatter

images = [{"image": "wide.png"}, {"image": "tall.png"}]
for x, shape in zip(images, [(23, 34, 3), (29, 14, 3)]):
    Image.fromarray(np.random.default_rng(1).integers(0, 256, shape, dtype=np.uint8)).save(here / x["image"])

labels = dict(id2label={0: "crane", 1: "cat", 2: "crane"})  # as in ImageNet, a name occurs twice
moments = dict(image_mean=[0.485, 0.456, 0.406], image_std=[0.229, 0.224, 0.225])


def tamed(model):
    """Scales the tensors so that the outputs depend on the image, and no softmax saturates."""
    for name, t in scatter(model).state_dict().items():
        if t.dim() in (2, 4):
            t.normal_(std=1.5 * t[0].numel() ** -0.5)
        elif name.endswith(("bias", "running_mean")):
            t.normal_(std=0.1)
    return model


def write(name, model, processor):
    folder = fresh(name)
    tamed(model).save_pretrained(folder)
    processor.save_pretrained(folder)

    def outputs(x):
        y = model(**processor(Image.open(here / x["image"]), return_tensors="pt"))
        return y.logits.softmax(-1) if "logits" in y else y.pooler_output

    record(folder, images, outputs)


convnext = hf.ConvNextImageProcessor(size=19, crop_pct=0.875, **moments)
write("resnet", hf.ResNetForImageClassification(hf.ResNetConfig(
    embedding_size=4, hidden_sizes=[8, 12], depths=[2, 1], downsample_in_bottleneck=True, downsample_in_first_stage=True, **labels)), convnext)
write("resnet-basic", hf.ResNetModel(hf.ResNetConfig(embedding_size=4, hidden_sizes=[4, 6], depths=[1, 1], layer_type="basic")), convnext)

sizes = dict(hidden_size=8, num_hidden_layers=2, num_attention_heads=2, patch_size=4)
write("vit", hf.ViTForImageClassification(hf.ViTConfig(image_size=12, intermediate_size=12, **sizes, **labels)), hf.ViTImageProcessor(size=12))
bit = hf.BitImageProcessor(size={"shortest_edge": 15}, crop_size={"height": 12, "width": 8}, **moments)
write("dinov2", hf.Dinov2ForImageClassification(hf.Dinov2Config(image_size=20, mlp_ratio=2, **sizes, **labels)), bit)
write("dinov2-backbone", hf.Dinov2Model(hf.Dinov2Config(image_size=8, mlp_ratio=1, **sizes | {"num_hidden_layers": 1})), bit)

# The stem always has 64 channels, so the weights are stored in 16 bits.
args = dict(layers=(1, 1, 1, 1), channels=(1, 1, 2, 2))
model = tamed(timm.create_model("resnet26", num_classes=3, pretrained_cfg_overlay=dict(input_size=(3, 36, 36), crop_pct=0.95), **args))
timm.models.save_for_hf(model.half(), fresh("timm"), dict(label_names=["cat", "dog", "bird"]), args, safe_serialization=True)
model = timm.create_model(f"local-dir:{here / 'timm'}", pretrained=True).eval()
transform = timm.data.create_transform(**timm.data.resolve_model_data_config(model))
record(here / "timm", images, lambda x: model(transform(Image.open(here / x["image"]))[None]).softmax(-1))
