//! The addresses to which nodes may send requests that users have configured.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

/// Networks that are permitted although they are not public. Default: none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedNetworks(Vec<IpNet>);

/// The text is not a valid network.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{found:?} is no network: write an address or a range, as in 10.0.0.0/8")]
pub struct NetworkError {
    found: String,
}

/// Ranges of IPv4 that are not public (RFC 6890 and its registry), and the address at which Azure serves metadata.
const RESERVED_V4: [Ipv4Net; 16] = [
    v4([0, 0, 0, 0], 8),
    v4([10, 0, 0, 0], 8),
    v4([100, 64, 0, 0], 10),
    v4([127, 0, 0, 0], 8),
    v4([168, 63, 129, 16], 32),
    v4([169, 254, 0, 0], 16),
    v4([172, 16, 0, 0], 12),
    v4([192, 0, 0, 0], 24),
    v4([192, 0, 2, 0], 24),
    v4([192, 88, 99, 0], 24),
    v4([192, 168, 0, 0], 16),
    v4([198, 18, 0, 0], 15),
    v4([198, 51, 100, 0], 24),
    v4([203, 0, 113, 0], 24),
    v4([224, 0, 0, 0], 4),
    v4([240, 0, 0, 0], 4),
];

/// The public range of IPv6. Parts of it are reserved.
const GLOBAL_V6: Ipv6Net = v6([0x2000, 0], 3);
const RESERVED_V6: [Ipv6Net; 4] = [
    // Teredo and other protocols, whose addresses contain those of IPv4.
    v6([0x2001, 0], 23),
    v6([0x2001, 0xdb8], 32),
    v6([0x2002, 0], 16),
    v6([0x3fff, 0], 20),
];

impl AllowedNetworks {
    /// Parses a comma-separated list of addresses and ranges.
    pub fn parse(text: &str) -> Result<Self, NetworkError> {
        let networks = text
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty());
        networks.map(read).collect::<Result<_, _>>().map(Self)
    }

    /// The loopback addresses.
    pub fn loopback() -> Self {
        let v6 = Ipv6Net::from(Ipv6Addr::LOCALHOST);
        Self(vec![v4([127, 0, 0, 0], 8).into(), v6.into()])
    }

    /// Whether a connection to the address may be opened.
    pub fn allow(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        is_public(address) || self.0.iter().any(|network| network.contains(&address))
    }
}

fn read(text: &str) -> Result<IpNet, NetworkError> {
    let network = text
        .parse()
        .or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    network.map_err(|_| NetworkError {
        found: text.to_owned(),
    })
}

fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !RESERVED_V4.iter().any(|network| network.contains(&address)),
        IpAddr::V6(address) => {
            let is_reserved = RESERVED_V6.iter().any(|network| network.contains(&address));
            GLOBAL_V6.contains(&address) && !is_reserved
        }
    }
}

const fn v4([a, b, c, d]: [u8; 4], prefix_length: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, d), prefix_length)
}

const fn v6([first, second]: [u16; 2], prefix_length: u8) -> Ipv6Net {
    Ipv6Net::new_assert(
        Ipv6Addr::new(first, second, 0, 0, 0, 0, 0, 0),
        prefix_length,
    )
}

impl fmt::Display for AllowedNetworks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let networks: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&networks.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(networks: &AllowedNetworks, address: &str) -> bool {
        networks.allow(address.parse().unwrap())
    }

    #[test]
    fn only_public_addresses_are_allowed_by_default() {
        let none = AllowedNetworks::default();
        for public in [
            "1.1.1.1",
            "172.32.0.1",
            "100.128.0.1",
            "2606:4700::1111",
            "::ffff:1.1.1.1",
        ] {
            assert!(allows(&none, public), "{public}");
        }
        for reserved in [
            "127.0.0.1",
            "10.1.2.3",
            "172.31.255.255",
            "192.168.0.1",
            "169.254.169.254",
            "100.100.100.200",
            "0.0.0.0",
            "255.255.255.255",
            "224.0.0.1",
            "::",
            "::1",
            "::ffff:10.0.0.1",
            "fe80::1",
            "fd00::1",
            "64:ff9b::a00:1",
            "2002:7f00:1::",
            "2001:0:1::",
            "2001:db8::1",
            "ff02::1",
        ] {
            assert!(!allows(&none, reserved), "{reserved}");
        }
    }

    #[test]
    fn networks_are_allowed_by_their_range() {
        let networks = AllowedNetworks::parse("10.0.0.0/8, 192.168.1.7,fd00::/8").unwrap();
        for (address, expected) in [
            ("10.255.0.1", true),
            ("11.0.0.1", true),
            ("192.168.1.7", true),
            ("192.168.1.8", false),
            ("fd12::1", true),
            ("fe80::1", false),
            ("::ffff:10.0.0.1", true),
        ] {
            assert_eq!(allows(&networks, address), expected, "{address}");
        }
        assert_eq!(AllowedNetworks::parse(&networks.to_string()), Ok(networks));
        assert!(allows(&AllowedNetworks::loopback(), "127.0.0.1"));
        let all = AllowedNetworks::parse("0.0.0.0/0,::/0").unwrap();
        assert!(allows(&all, "127.0.0.1") && allows(&all, "::1"));
        for wrong in ["10.0.0.0/33", "example.com", "10.0.0.0/x", "10.0.0"] {
            assert!(AllowedNetworks::parse(wrong).is_err(), "{wrong}");
        }
    }
}
