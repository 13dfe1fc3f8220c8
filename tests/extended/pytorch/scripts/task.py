"""The data and the result file that the scripts in this directory share. None imports dstrain."""
import hashlib
import json
import os

import torch

STEPS = 100  # not a multiple of the local SGD period, so that a final average is needed
WORDS = 32


def sequences(count, seed):
    """Each sequence counts upwards from a random word, with a tenth of the words replaced."""
    generator = torch.Generator().manual_seed(seed)
    tokens = (torch.randint(WORDS, (count, 1), generator=generator) + torch.arange(9)) % WORDS
    noise = torch.randint(WORDS, tokens.shape, generator=generator)
    return torch.where(torch.rand(tokens.shape, generator=generator) < 0.1, noise, tokens)


def network(norm):
    """Predicts the next word. Its 2.2 MB fill two of DDP's buckets."""
    nn, width = torch.nn, 512
    return nn.Sequential(nn.Embedding(WORDS, width), nn.Linear(width, width), norm(width),
                         nn.GELU(), nn.Linear(width, width), nn.GELU(), nn.Linear(width, WORDS))


def loss_of(model, tokens):
    logits = model(tokens[:, :-1].flatten())
    return torch.nn.functional.cross_entropy(logits, tokens[:, 1:].flatten())


def report(tensors, training_loss, validation_loss):
    """`training_loss` is the mean over all steps and ranks."""
    digest = hashlib.sha256()
    for tensor in tensors:
        digest.update(tensor.detach().numpy().tobytes())
    if os.environ["RANK"] == "0":
        with open("result.json", "w") as file:
            json.dump({"weights": digest.hexdigest(), "training_loss": float(training_loss),
                       "validation_loss": float(validation_loss)}, file)
