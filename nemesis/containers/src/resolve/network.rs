//! The names, networks and published ports of a service.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use super::service::ServiceSource;
use crate::stack::{Attachment, PublishedPort, ServiceNetwork};

impl ServiceSource<'_> {
    pub(super) fn network(&self) -> Result<ServiceNetwork, String> {
        let file = self.file;
        let links = file.links.iter().map(|link| {
            let (service, alias) = link.split_once(':').unwrap_or((link, link));
            (alias.to_owned(), service.to_owned())
        });

        Ok(ServiceNetwork {
            host_name: file.hostname.clone(),
            domain: file.domainname.clone(),
            container_name: file.container_name.clone(),
            attachments: self.attachments(),
            links: links.collect(),
            extra_hosts: self.extra_hosts(),
            gateway_names: self.gateway_names(),
            published: self.published_ports()?,
        })
    }

    fn attachments(&self) -> BTreeMap<String, Attachment> {
        // A `network_mode` such as `bridge` counts as a network of that name, so services with the
        // same mode reach each other.
        if let Some(mode) = self.file.network_mode.clone().filter(|mode| mode != "none") {
            return BTreeMap::from([(mode, Attachment::default())]);
        }

        let mut attachments = BTreeMap::new();
        for (key, options) in &self.file.networks {
            let name = self
                .project
                .networks
                .get(key)
                .and_then(|it| it.name.as_ref());
            let attachment = options.as_ref().map(|options| Attachment {
                aliases: options.aliases.clone(),
                address: options.ipv4_address,
            });
            attachments.insert(name.unwrap_or(key).clone(), attachment.unwrap_or_default());
        }
        attachments
    }

    /// Returns the names that `extra_hosts` maps to `host-gateway`, Docker's word for the host.
    fn gateway_names(&self) -> Vec<String> {
        let pairs = self.file.extra_hosts.pairs().into_iter();
        pairs
            .filter(|(_, at)| *at == "host-gateway")
            .map(|(name, _)| name.to_owned())
            .collect()
    }

    /// Returns the entries of `extra_hosts` that have an IP address. This skips those for
    /// `host-gateway`, which `gateway_names` returns.
    fn extra_hosts(&self) -> Vec<(IpAddr, String)> {
        let pairs = self.file.extra_hosts.pairs().into_iter();
        let read = |(name, at): (&str, &str)| {
            Some((at.trim_matches(['[', ']']).parse().ok()?, name.to_owned()))
        };
        pairs.filter_map(read).collect()
    }

    /// Returns the published TCP ports. Skips those without a number, which get a random one in
    /// Docker that no test could know here.
    fn published_ports(&self) -> Result<Vec<PublishedPort>, String> {
        let mut ports = Vec::new();
        for port in self.file.ports.iter().filter(|port| port.is_tcp()) {
            let text = port
                .published
                .as_ref()
                .map(|it| it.text())
                .unwrap_or_default();
            if text.is_empty() || text == "0" {
                continue;
            }

            let outside =
                parse_port_range(&text).ok_or(format!("expected a port, not `{text}`"))?;
            let inside = port.target;
            ports.push(PublishedPort { outside, inside });
        }
        Ok(ports)
    }
}

/// Parses `80` or `80-82`.
pub fn parse_port_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok().filter(|port| *port > 0)?..=last.parse().ok()?)
}
