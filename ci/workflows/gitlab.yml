# Runs a suite on every push, on two machines. Copy this file to .gitlab-ci.yml, and your suite to trial.toml.
stages: [trial, merge]
variables:
  # Tribunal's wheel: a path in your repository, or the address at which you keep it.
  TRIBUNAL_WHEEL: tools/tribunal-0.7.0-py3-none-manylinux2014_x86_64.manylinux_2_17_x86_64.whl
default:
  image: python:3-slim
  before_script:
    - pip install --no-index "$TRIBUNAL_WHEEL"
trial:
  stage: trial
  parallel: 2
  timeout: 1h
  script:
    # Shows whether each node can have its own network here. Faults on packets need that.
    - tribunal doctor
    - tribunal suite trial.toml --shard $CI_NODE_INDEX/$CI_NODE_TOTAL --out runs/$CI_NODE_INDEX
  artifacts:
    when: always
    paths: [runs]
# Joins the results of both, for the merge request.
merge:
  stage: merge
  when: always
  script:
    - tribunal merge runs
  artifacts:
    when: always
    paths: [merged.html]
    reports:
      junit: merged.xml
