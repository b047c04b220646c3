# shellcheck shell=bash
# Installs what the steps of .ci/run need. A step names what it has to skip without it.

has() { command -v "$@" >/dev/null; }
has_postgres() { compgen -G "/usr/lib/postgresql/*/bin/postgres" >/dev/null; }
has_browser() { has chromium google-chrome chromium-browser; }
has_docker() { docker version >/dev/null 2>&1; }
has_static_busybox() { [ -x /bin/busybox ] && ! ldd /bin/busybox >/dev/null 2>&1; }
has_languages() { [ -f target/languages/packages ]; }

has_shop_images() { # those of docs/examples/shop
    local image
    for image in debian:bookworm-slim postgres:15 redis:7; do
        docker image inspect "$image" >/dev/null 2>&1 || docker pull --quiet "$image" >/dev/null 2>&1 || return
    done
}

# A workflow has the means to install everything, so a skip there would only hide tests.
not_installed() { # not_installed WHAT
    echo "not installed: $1" >&2
    [ -z "${GITHUB_ACTIONS:-}" ] || exit 1
}

missing_servers() {
    local program library
    for program in etcd redis-server redis-sentinel patroni; do
        has "$program" || echo "${program/%etcd/etcd-server}"
    done
    has_postgres || echo postgresql
    [ -f /usr/share/java/zookeeper.jar ] || echo zookeeper
    for library in kazoo etcd psycopg2 redis; do
        /usr/bin/python3 -c "import $library" 2>/dev/null || echo "python3-$library"
    done
}

missing_for() { # missing_for STEP: prints names of Debian's packages
    local program
    for program in python3 curl openssl; do
        has "$program" || echo "$program"
    done
    python3 -c 'import ensurepip' 2>/dev/null || echo python3-venv

    case $1 in
    lints) has shellcheck || echo shellcheck ;;
    core) has_browser || echo chromium ;;
    campaigns) missing_servers ;;
    slurm)
        has slurmctld || printf '%s\n' slurmctld slurmd slurm-client munge
        has ip || echo iproute2
        ;;
    findings)
        missing_servers
        has etcdctl || echo etcd-client
        ;;
    integrations)
        missing_servers
        has_browser || echo chromium
        if has_docker; then
            has_static_busybox || echo busybox-static
            has newuidmap || echo uidmap
        fi
        ;;
    guide)
        if has_docker; then
            has newuidmap || echo uidmap
        fi
        ;;
    release)
        missing_servers
        if has_docker; then
            has newuidmap || echo uidmap
            has mmdebstrap || echo mmdebstrap
        fi
        ;;
    esac
}

# Debian 12 has only version 1 of Compose.
install_compose() {
    local compose=$PWD/target/compose
    if has_docker && ! docker compose version >/dev/null 2>&1 && has micromamba; then
        [ -x "$compose/bin/docker-compose" ] || micromamba create --yes --quiet --prefix "$compose" \
            --channel conda-forge docker-compose || not_installed docker-compose
        # Behind version 1, it would be found only after that has started, which takes seconds.
        PATH=$compose/bin:$PATH
    fi
}

# Servers and drivers start thousands of times. A version manager's wrapper, and the hooks of installed
# packages, make each start several times slower.
install_plain_python() {
    local plain=$PWD/target/plain-python
    [ -x "$plain/bin/python3" ] || python3 -m venv --without-pip "$plain"
    PATH=$plain/bin:$PATH
}

install_pytest() {
    local tools=$PWD/target/pytest
    if [ ! -x "$tools/bin/pytest" ]; then
        python3 -m venv "$tools"
        "$tools/bin/pip" install --quiet pytest
    fi
    # Only this program: the environment's Python is not for the nodes.
    mkdir -p "$tools/on-path"
    ln -sf ../bin/pytest "$tools/on-path"
    PATH=$tools/on-path:$PATH
}

install_languages() {
    if .ci/languages install; then
        PATH=$PWD/target/languages/for-tests:$PATH
    else
        not_installed "Node.js and Go"
    fi
}

# Debian has llvm-22, but the Ubuntu of the workflows does not.
install_llvm() {
    local tools=$PWD/target/llvm
    if has llvm-cov-22; then
        return
    fi
    if apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq llvm-22; then
        return
    fi

    [ -x "$tools/bin/llvm-cov-22" ] || micromamba create --yes --quiet --prefix "$tools" \
        --channel conda-forge llvm-tools-22 || not_installed llvm-22
    PATH=$tools/bin:$PATH
}

install_for() { # install_for STEP…
    local name missing
    mapfile -t missing < <(for name in "$@"; do missing_for "$name"; done | sort --unique)
    if [ ${#missing[@]} -gt 0 ]; then
        if ! { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "${missing[@]}"; }; then
            not_installed "${missing[*]}"
        fi
    fi

    for name in "$@"; do
        case $name in
        lints)
            cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
            cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
            install_languages
            ;;
        core | campaigns | findings) install_plain_python ;;
        coverage) install_llvm ;;
        guide)
            install_plain_python
            install_compose
            install_pytest
            ;;
        integrations)
            install_plain_python
            install_compose
            install_languages
            ;;
        esac
    done
}
