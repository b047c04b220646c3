# shellcheck shell=bash disable=SC2154  # .ci/run sets $runs, a temporary folder
# The steps of .ci/run. Each also works alone. Most share one build.

tribunal=target/debug/tribunal
profile=(--config .ci/quick-models.toml)
export PROPTEST_CASES=${PROPTEST_CASES:-32}

suite() { # suite FILE ARGUMENTS…
    "$tribunal" suite "ci/suites/$1.toml" --out "$runs/runs" "${@:2}"
}

lacks() { # lacks NAME: whether `doctor` says that this machine lacks it
    grep -q "^no *$1 " <<<"$("$tribunal" doctor)"
}

use_release() {
    cargo build --release --package tribunal
    tribunal=${CARGO_TARGET_DIR:-$PWD/target}/release/tribunal
}

findings() { # findings TAG
    # What needs networks for its nodes says nothing where there can be none.
    local code=0
    suite third-party --tag "$1" --jobs 2 || code=$?
    if [ $code = 2 ] && lacks switch; then
        echo "skipped: the findings that need a switch"
        return
    fi
    return $code
}

simulations() {
    if lacks virtual; then
        echo "skipped: the simulations of processes"
    else
        suite virtual-time --tag commit
    fi
}

step_lints() {
    # A target folder of its own, because cargo locks it.
    export CARGO_TARGET_DIR=$PWD/target/lints
    cargo fmt --all --check
    .ci/python
    .ci/repository
    if has_languages; then
        .ci/languages
    else
        echo "skipped: the linters for JavaScript and Go are not installed"
    fi
    if has shellcheck; then
        shellcheck ci/tests/compose/*.sh ci/tests/compose/*/*.sh
        shellcheck --external-sources ci/{action,archive,release} ci/image/*.sh \
            .ci/{api,bare,repository,run,slurm,try-release} .ci/*.sh .ci/coverage/instrument .ci/release/* docs/make-pictures
    else
        echo "skipped: shellcheck is not installed"
    fi
    cargo clippy --workspace --all-targets -- -D warnings
    # `--all-targets` leaves out a test program that `cargo test` does not build.
    cargo clippy --workspace --test protocols --test classics --test runs -- -D warnings
}

# The README's command, on a machine that has nothing else.
step_tests() {
    .ci/bare cargo test "${profile[@]}" --no-fail-fast
}

# The part of `sweeps` and `integrations` that tests the four protocols, the checkers, the faults, the
# scripts and the report of a run; and all modules named `core_sweeps`.
step_core() {
    local modules=(
        core_sweeps::
        models::{raft,paxos,zab,two_phase,reductions}::
        {linearizability,transactions}::
        runtime:: {nemesis,campaign,nodes,scripts}::sweeps::
    )
    if has_browser; then
        modules+=(needs_browser::the_final_reads)
    else
        echo "skipped: the test that needs a browser"
    fi
    cargo test "${profile[@]}" --no-fail-fast -- --ignored "${modules[@]}" --skip long_sweeps::
}

# The tests that are too slow for the README's command.
step_sweeps() {
    local code=0
    .ci/bare cargo test "${profile[@]}" --no-fail-fast -- --ignored sweeps:: --skip long_sweeps:: || code=$?
    cargo test "${profile[@]}" --test protocols -- --include-ignored --skip long_sweeps:: || code=$?
    cargo test "${profile[@]}" --doc || code=$?
    return $code
}

# All searches of the four protocols but their widest.
step_checks() {
    cargo build "${profile[@]}"
    # Later steps link the program again while this one runs beside them.
    cp "$tribunal" "$runs/tribunal"
    tribunal=$runs/tribunal suite protocols --tag models
}

# A default run of the four protocols, two short runs under other faults, two short simulations of
# processes, and two findings about others' systems.
step_campaigns() {
    cargo build "${profile[@]}"
    suite protocols --tag campaigns
    suite smoke --tag commit --jobs 2
    simulations
    findings commit
}

# Short runs of more built-in systems.
step_smoke() {
    cargo build "${profile[@]}"
    suite smoke --tag campaigns --jobs 2
}

# All published findings and bug reports about the systems of others.
step_findings() {
    cargo build "${profile[@]}"
    findings findings
}

# The tests that need more than the README names, as far as this machine has it.
step_integrations() {
    cargo build "${profile[@]}" --bins --examples
    local modules=(needs_examples::)
    if lacks switch; then
        echo "skipped: the tests that need a switch"
    else
        modules+=(needs_switch::)
    fi
    if lacks switch || [ "$(id -u)" != 0 ]; then
        echo "skipped: the tests that connect as another user, which needs root"
    else
        modules+=(needs_root::)
    fi
    if lacks switch || ! has etcd || ! has redis-server; then
        echo "skipped: the tests that need etcd and Redis"
    else
        modules+=(needs_servers::)
    fi
    if lacks user || ! has_postgres; then
        echo "skipped: the test that needs PostgreSQL"
    else
        modules+=(needs_postgres::)
    fi
    if lacks compose || ! has_static_busybox; then
        echo "skipped: the Compose files, which need Docker; \`tribunal doctor\` says what is missing"
    else
        modules+=(needs_docker::)
    fi
    if has_languages; then
        modules+=(needs_languages::)
    else
        echo "skipped: the tests that need Node.js and Go"
    fi
    if has_browser; then
        modules+=(needs_browser::)
    else
        echo "skipped: the tests that need a browser"
    fi
    cargo test "${profile[@]}" --no-fail-fast --package tribunal --test main -- --ignored "${modules[@]}"
}

# The commands of the README and of the guide, with their output. Four pages build the program from scratch.
step_guide() {
    cargo build "${profile[@]}"
    local skipped=()
    if lacks compose || ! has_shop_images; then
        echo "skipped: the guide's page about containers, which needs Docker and three public images"
        skipped=(--skip guide::followed::containers)
    fi
    # The plugin for pytest comes from this checkout. The step `release` tries that of the wheel.
    PYTHONPATH=$PWD/ci/python PYTEST_PLUGINS=tribunal_pytest.plugin PYTHONDONTWRITEBYTECODE=1 \
        cargo test "${profile[@]}" --no-fail-fast --package tribunal --test main -- \
        --ignored --test-threads 2 guide::followed:: "${skipped[@]}"
}

# The README's command for an ordinary user who may create no user namespace, as on Ubuntu 24.04.
# Its property tests also try eight times as many cases.
step_unprivileged() {
    if ! unshare --map-root-user true 2>/dev/null; then
        echo "skipped: forbidding user namespaces, which this machine does already"
        return
    fi
    # The limit holds within the outer namespace, and the inner one uses it up.
    local as_user=(.ci/bare unshare --map-root-user sh -ec 'echo 1 >/proc/sys/user/max_user_namespaces
        exec unshare --map-user 1000 --map-group 1000 "$@"' sh)
    PROPTEST_CASES=256 "${as_user[@]}" cargo test "${profile[@]}" --no-fail-fast
    "${as_user[@]}" cargo test "${profile[@]}" --no-fail-fast -- --ignored core_sweeps::
}

# The public items of the libraries, compared with the latest release.
step_api() {
    .ci/api
}

# The program as its packages have it, compiled for macOS and Windows, and not run.
step_packages() {
    export CARGO_TARGET_DIR=$PWD/target/lints
    local targets=(x86_64-apple-darwin x86_64-pc-windows-gnu)
    local check=(cargo check --manifest-path "$runs/packages/Cargo.toml" -p tribunal)
    .ci/unpack-packages "$runs/packages"

    if rustup target add "${targets[@]}"; then
        RUSTFLAGS="-D warnings" "${check[@]}" "${targets[@]/#/--target=}"
    else
        not_installed "the targets ${targets[*]}"
        echo "skipped: the other targets; checking for this machine"
        # Clippy has denied the warnings here. With the same flags, its libraries are used again.
        "${check[@]}"
    fi
}

# The wheel, the archive, the action and the image, with the program that the tests use.
step_release() {
    cargo build "${profile[@]}"
    ci/release --program "$tribunal" "$runs/dist"
    .ci/try-release "$runs/dist"
}

# Millions of states and histories, with an optimised checker and optimised protocols.
step_long_sweeps() {
    local optimised=(cargo test "${profile[@]}" --config .ci/optimised.toml --no-fail-fast)
    "${optimised[@]}" --workspace --test '*' -- --ignored long_sweeps::
    "${optimised[@]}" --package tribunal-checker --lib -- --ignored long_sweeps::

    # The tests have built the program in the same way.
    suite smoke --tag models --compare
    # `ci/tests/suites.rs` ties the other counts of this baseline to those of the smoke suite.
    suite regression --only "heartbeat: every state" --only "observer: every state" --compare
}

# What a default run finds of 23 textbook mistakes. Four more need a race, and have a witness instead.
step_textbook() {
    python3 -B ci/suites/textbook/small-raft/witnesses.py
    use_release
    suite textbook --jobs 2 --format json | .ci/detection_rate.py
}

# Plain checks of protocols that were written from the manual, each on all cores. Then a run of every protocol of the tests.
step_classics() {
    cargo test --release --package tribunal --test classics -- --test-threads 1
    cargo test --release --package tribunal --test runs
}

step_regression() {
    use_release
    suite regression --compare
}

# The lines of the state machines that no check and no seed executes, against their list.
step_coverage() {
    if ! has llvm-cov-22; then
        echo "skipped: the coverage of the state machines, which needs Debian's llvm-22"
        return
    fi
    python3 -B .ci/coverage/measure.py
}

# The manual's recipe on a real Slurm, with a requeue in the middle.
step_slurm() {
    if ! has slurmctld || ! unshare --net true 2>/dev/null; then
        echo "skipped: the trial of Slurm, which needs its daemons and root"
        return
    fi
    cargo build "${profile[@]}"
    .ci/slurm "$tribunal"
}

# What no earlier night has tried. Each failure prints the command that repeats it.
step_new_seeds() {
    use_release
    local first=$((EPOCHSECONDS * 1000)) code=0 protocol
    for protocol in raft paxos zab two-phase; do
        "$tribunal" check "$protocol" --for 8m --salt "$first" || code=$?
        "$tribunal" simulate "$protocol" --seeds "$first..$((first + 20000))" || code=$?
        "$tribunal" run "$protocol" --seed "$first" --seed-count 8 --out "$runs/runs" || code=$?
    done
    return $code
}
