//! Resolves one service: each value comes from the Compose file, or else from the image.

use std::time::Duration;

use nix::sys::signal::Signal;
use tribunal_adapter::manifest_schema::service_name_for;

use super::network::parse_port_range;
use crate::compose::schema::{GoDuration, HealthCheck, Project, Service};
use crate::images::ImageConfig;
use crate::stack::{ContainerService, HealthTimes, Image, Readiness, Restart};

// Docker's defaults for a health check.
const HEALTH_INTERVAL: Duration = Duration::from_secs(30);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(30);
const HEALTH_START_INTERVAL: Duration = Duration::from_secs(5);
const HEALTH_RETRIES: u32 = 3;

/// The time that a container gets to open a port of its image, at its first start. MySQL needs up
/// to half a minute to create its files.
const SERVER_WAIT: Duration = Duration::from_secs(45);
/// The shorter wait for a container that runs another program than its image's, and so is more
/// likely a worker.
const WORKER_WAIT: Duration = Duration::from_secs(8);

/// The sources from which one service is resolved: its entry in the Compose file, and its image.
pub struct ServiceSource<'a> {
    pub name: &'a str,
    /// The service's entry in the Compose file.
    pub file: &'a Service,
    /// The whole Compose file.
    pub project: &'a Project,
    /// The defaults that the image was built with, such as its command and its ports.
    pub config: &'a ImageConfig,
    pub image: &'a Image,
    /// Returns a variable of Compose.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
}

impl ServiceSource<'_> {
    pub fn resolve(&self) -> Result<ContainerService, String> {
        let replicas = self.file.replicas();
        let dependencies = self.file.depends_on.iter();
        let dependencies = dependencies.map(|(name, it)| (self.report_name(name), it.condition));

        let mut ports = self.ports_of_file();
        for port in self.ports_of_image() {
            if !ports.contains(&port) {
                ports.push(port);
            }
        }

        Ok(ContainerService {
            name: self.report_name(self.name),
            compose_name: self.name.to_owned(),
            image: self.image.clone(),
            replicas: u8::try_from(replicas)
                .map_err(|_| format!("{replicas} replicas are too many"))?,
            process: self.process()?,
            stop_signal: self.stop_signal()?,
            restart: self.restart(),
            readiness: self.readiness(),
            ports,
            depends_on: dependencies.collect(),
            network: self.network()?,
            mounts: self.mounts()?,
        })
    }

    /// Returns the name of a service in reports. A name that is not valid in Tribunal is changed:
    /// `my.db` becomes `my-db`. If it would then equal another name, it gets a hash.
    fn report_name(&self, in_file: &str) -> String {
        let name = service_name_for(in_file);
        let mut others = self
            .project
            .services
            .keys()
            .filter(|other| *other != in_file);
        if name == in_file || others.all(|other| service_name_for(other) != name) {
            return name;
        }
        // The name, the hyphen and the hash have at most 40 characters together.
        format!("{name:.33}-{:.6}", crate::short_hash(in_file))
    }

    fn ports_of_file(&self) -> Vec<u16> {
        let published = self.file.ports.iter().filter(|port| port.is_tcp());
        let exposed = self
            .file
            .expose
            .iter()
            .flat_map(|word| tcp_ports(&word.text()));
        published.map(|port| port.target).chain(exposed).collect()
    }

    fn ports_of_image(&self) -> Vec<u16> {
        let exposed = self.config.exposed_ports.iter().flatten();
        exposed.flat_map(|(text, _)| tcp_ports(text)).collect()
    }

    fn stop_signal(&self) -> Result<i32, String> {
        let written = self
            .file
            .stop_signal
            .as_ref()
            .unwrap_or(&self.config.stop_signal);
        parse_signal(written).ok_or(format!(
            "expected a stop signal such as SIGINT, not `{written}`"
        ))
    }

    fn restart(&self) -> Restart {
        let word = match &self.file.deploy.restart_policy {
            Some(policy) => policy.condition.as_deref().unwrap_or("any"),
            None => self.file.restart.as_deref().unwrap_or("no"),
        };
        match word {
            "always" | "unless-stopped" | "any" => Restart::Always,
            _ if word.starts_with("on-failure") => Restart::OnFailure,
            _ => Restart::Never,
        }
    }

    fn readiness(&self) -> Readiness {
        if let Some(health) = self.health_check() {
            return health;
        }

        // A port in the Compose file shows that the service is a server. A port that only the image
        // names does not: a worker can use a server's image and open no port.
        if !self.ports_of_file().is_empty() {
            Readiness::Listens
        } else if self.ports_of_image().is_empty() {
            Readiness::StaysUp
        } else if self.has_other_program() {
            Readiness::MayListen(WORKER_WAIT)
        } else {
            Readiness::MayListen(SERVER_WAIT)
        }
    }

    /// Returns whether the file starts another program than the image would. A command that begins
    /// with a flag only gives arguments to the image's program.
    fn has_other_program(&self) -> bool {
        let in_image = self.config.cmd.iter().flatten().next();
        let in_file = self.file.command.iter().flatten().next();
        self.file.entrypoint.is_some()
            || in_file.is_some_and(|in_file| !in_file.starts_with('-') && Some(in_file) != in_image)
    }

    /// Returns the health check, if there is one. Each value in the file overrides the image's.
    fn health_check(&self) -> Option<Readiness> {
        let unset = HealthCheck::default();
        let in_file = self.file.healthcheck.as_ref().unwrap_or(&unset);
        let in_image = self.config.healthcheck.clone().unwrap_or_default();
        if in_file.disable {
            return None;
        }

        let test = if in_file.test.is_empty() {
            in_image.test?
        } else {
            in_file.test.clone()
        };
        let command = match test.split_first()? {
            (form, words) if form == "CMD" => words.to_vec(),
            (form, words) if form == "CMD-SHELL" => {
                [&["/bin/sh".to_owned(), "-c".to_owned()], words].concat()
            }
            _ => return None,
        };

        // An image gives its times in nanoseconds. Zero means Docker's default, in both sources.
        let time = |in_file: Option<GoDuration>, in_image: u64, default: Duration| {
            let given = in_file.map_or(Duration::from_nanos(in_image), |it| it.0);
            if given.is_zero() { default } else { given }
        };
        let retries = in_file
            .retries
            .or(Some(in_image.retries))
            .filter(|it| *it > 0);
        let interval = time(in_file.interval, in_image.interval, HEALTH_INTERVAL);
        let start_period = time(in_file.start_period, in_image.start_period, Duration::ZERO);

        Some(Readiness::Health {
            command,
            times: HealthTimes {
                interval,
                start_period,
                start_interval: time(
                    in_file.start_interval,
                    in_image.start_interval,
                    HEALTH_START_INTERVAL,
                ),
            },
            timeout: time(in_file.timeout, in_image.timeout, HEALTH_TIMEOUT),
            // After this time, Docker would call a new container unhealthy.
            patience: start_period + interval * retries.unwrap_or(HEALTH_RETRIES),
        })
    }
}

/// Returns the ports of `80`, `80/tcp` or `80-82/tcp`, and none for another protocol.
fn tcp_ports(text: &str) -> Vec<u16> {
    let ports = parse_port_range(text.trim_end_matches("/tcp"));
    ports.into_iter().flatten().collect()
}

fn parse_signal(written: &str) -> Option<i32> {
    let upper = written.to_uppercase();
    let name = upper.trim_start_matches("SIG");
    if name.is_empty() {
        return Some(Signal::SIGTERM as i32);
    }

    // systemd stops at SIGRTMIN+3.
    if let Some(offset) = name.strip_prefix("RTMIN+") {
        return Some(libc::SIGRTMIN() + i32::from(offset.parse::<u8>().ok()?));
    }
    let named = format!("SIG{name}").parse::<Signal>();
    named.map(|signal| signal as i32).ok().or(name.parse().ok())
}
