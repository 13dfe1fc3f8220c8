"""Trains a small GPT-2 with Transformers' Trainer: train_trainer.py [--lora] [--resume DIR]."""
import argparse

import task
import torch
import transformers

parser = argparse.ArgumentParser()
parser.add_argument("--lora", action="store_true")
parser.add_argument("--resume")
args = parser.parse_args()


def examples(count, seed):
    return [{"input_ids": row, "labels": row} for row in task.sequences(count, seed)]


transformers.set_seed(0)
model = transformers.GPT2LMHeadModel(transformers.GPT2Config(
    vocab_size=task.WORDS, n_positions=16, n_embd=128, n_layer=3, n_head=4, bos_token_id=0,
    eos_token_id=0, use_cache=False))
if args.lora:
    import peft

    model = peft.get_peft_model(model, peft.LoraConfig(
        task_type="CAUSAL_LM", r=64, lora_alpha=64, fan_in_fan_out=True,
        target_modules=["c_attn", "c_proj", "c_fc"]))
# In PyTorch 1.13, gloo cannot broadcast the Boolean attention masks.
model._ddp_params_and_buffers_to_ignore = [
    name for name, buffer in model.named_buffers() if buffer.dtype == torch.bool]
trainer = transformers.Trainer(
    model=model,
    args=transformers.TrainingArguments(
        "out", use_cpu=True, ddp_backend="gloo", ddp_bucket_cap_mb=1, max_steps=task.STEPS,
        ddp_find_unused_parameters=False, optim="adamw_torch", learning_rate=1e-3,
        per_device_train_batch_size=4, gradient_accumulation_steps=2, eval_strategy="steps",
        eval_steps=50, eval_use_gather_object=True, save_steps=60, logging_steps=50,
        label_names=["labels"], report_to="none", disable_tqdm=True),
    train_dataset=examples(2400, 1), eval_dataset=examples(64, 2),
    compute_metrics=lambda output: {"examples": len(output.label_ids)})
training_loss = trainer.train(resume_from_checkpoint=args.resume).training_loss
trainer.save_model()
task.report(model.state_dict().values(), training_loss, trainer.evaluate()["eval_loss"])
