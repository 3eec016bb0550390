# Transfer learning: a frozen ResNet-18 backbone (He et al. 2016) pretrained on ImageNet, with a new classifier head. Download the
# weights first:
#
#	curl -L -o resnet18.safetensors https://huggingface.co/timm/resnet18.a1_in1k/resolve/main/model.safetensors
name: cats-vs-dogs-pretrained
data:
  cats_vs_dogs: {size: [224, 224], filter: bicubic}
model:
  - normalization: {mean: [0.485, 0.456, 0.406], variance: [0.052441, 0.050176, 0.050625]} # ImageNet statistics
  - zero_padding2d: 3
  - conv2d: {name: conv1, filters: 64, kernel_size: 7, strides: 2, use_bias: false}
  - batch_normalization: {name: bn1, epsilon: 0.00001}
  - activation: relu
  - zero_padding2d
  - max_pooling2d: {pool_size: 3, strides: 2}
  - residual:
      layers:
        - conv2d: {name: layer1.0.conv1, filters: 64, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer1.0.bn1, epsilon: 0.00001}
        - activation: relu
        - conv2d: {name: layer1.0.conv2, filters: 64, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer1.0.bn2, epsilon: 0.00001}
  - activation: relu
  - residual:
      layers:
        - conv2d: {name: layer1.1.conv1, filters: 64, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer1.1.bn1, epsilon: 0.00001}
        - activation: relu
        - conv2d: {name: layer1.1.conv2, filters: 64, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer1.1.bn2, epsilon: 0.00001}
  - activation: relu
  - residual:
      layers:
        - zero_padding2d
        - conv2d: {name: layer2.0.conv1, filters: 128, kernel_size: 3, strides: 2, use_bias: false}
        - batch_normalization: {name: layer2.0.bn1, epsilon: 0.00001}
        - activation: relu
        - conv2d: {name: layer2.0.conv2, filters: 128, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer2.0.bn2, epsilon: 0.00001}
      shortcut:
        - conv2d: {name: layer2.0.downsample.0, filters: 128, kernel_size: 1, strides: 2, use_bias: false}
        - batch_normalization: {name: layer2.0.downsample.1, epsilon: 0.00001}
  - activation: relu
  - residual:
      layers:
        - conv2d: {name: layer2.1.conv1, filters: 128, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer2.1.bn1, epsilon: 0.00001}
        - activation: relu
        - conv2d: {name: layer2.1.conv2, filters: 128, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer2.1.bn2, epsilon: 0.00001}
  - activation: relu
  - residual:
      layers:
        - zero_padding2d
        - conv2d: {name: layer3.0.conv1, filters: 256, kernel_size: 3, strides: 2, use_bias: false}
        - batch_normalization: {name: layer3.0.bn1, epsilon: 0.00001}
        - activation: relu
        - conv2d: {name: layer3.0.conv2, filters: 256, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer3.0.bn2, epsilon: 0.00001}
      shortcut:
        - conv2d: {name: layer3.0.downsample.0, filters: 256, kernel_size: 1, strides: 2, use_bias: false}
        - batch_normalization: {name: layer3.0.downsample.1, epsilon: 0.00001}
  - activation: relu
  - residual:
      layers:
        - conv2d: {name: layer3.1.conv1, filters: 256, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer3.1.bn1, epsilon: 0.00001}
        - activation: relu
        - conv2d: {name: layer3.1.conv2, filters: 256, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer3.1.bn2, epsilon: 0.00001}
  - activation: relu
  - residual:
      layers:
        - zero_padding2d
        - conv2d: {name: layer4.0.conv1, filters: 512, kernel_size: 3, strides: 2, use_bias: false}
        - batch_normalization: {name: layer4.0.bn1, epsilon: 0.00001}
        - activation: relu
        - conv2d: {name: layer4.0.conv2, filters: 512, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer4.0.bn2, epsilon: 0.00001}
      shortcut:
        - conv2d: {name: layer4.0.downsample.0, filters: 512, kernel_size: 1, strides: 2, use_bias: false}
        - batch_normalization: {name: layer4.0.downsample.1, epsilon: 0.00001}
  - activation: relu
  - residual:
      layers:
        - conv2d: {name: layer4.1.conv1, filters: 512, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer4.1.bn1, epsilon: 0.00001}
        - activation: relu
        - conv2d: {name: layer4.1.conv2, filters: 512, kernel_size: 3, padding: same, use_bias: false}
        - batch_normalization: {name: layer4.1.bn2, epsilon: 0.00001}
  - activation: relu
  - global_average_pooling2d
  - dense: {name: top, units: 1, activation: sigmoid}
weights: {from: resnet18.safetensors}
trainable_from: top
loss: binary_crossentropy
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.001}
batch: {global: 32, microbatch: 8}
epochs: 20
validation: {split: 0.2}
