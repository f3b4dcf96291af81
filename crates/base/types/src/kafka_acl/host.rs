//! The addresses to which an ACL applies.

use std::net::IpAddr;

use super::WILDCARD;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AclHost {
    Any,
    /// The addresses that differ from this one only in its last `host_bits`.
    Network {
        address: IpAddr,
        host_bits: u32,
    },
    /// Kafka accepts any text, and never resolves it.
    Name,
}

impl AclHost {
    /// `None` for an empty text, and for an invalid network.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let Some((address, prefix_bits)) = text.split_once('/') else {
            return match text.parse() {
                Ok(address) => Some(Self::Network {
                    address,
                    host_bits: 0,
                }),
                Err(_) if text.is_empty() => None,
                Err(_) if text == WILDCARD => Some(Self::Any),
                Err(_) => Some(Self::Name),
            };
        };
        let address: IpAddr = address.parse().ok()?;
        let address_bits: u32 = if address.is_ipv4() { 32 } else { 128 };
        let host_bits = address_bits.checked_sub(prefix_bits.parse().ok()?)?;
        Some(Self::Network { address, host_bits })
    }

    pub fn contains(self, client: IpAddr) -> bool {
        let Self::Network { address, host_bits } = self else {
            return self == Self::Any;
        };
        // A listener for IPv6 reports its clients of IPv4 with mapped addresses.
        let difference = match (address, client.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => u128::from(own.to_bits() ^ other.to_bits()),
            (IpAddr::V6(own), IpAddr::V6(other)) => own.to_bits() ^ other.to_bits(),
            _ => return false,
        };
        difference.unbounded_shr(host_bits) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_contains_its_addresses() {
        for (host, client, expected) in [
            ("*", "::1", true),
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("10.0.0.1", "10.0.0.0", false),
            ("10.0.0.9/23", "10.0.1.255", true),
            ("10.0.0.9/23", "10.0.2.0", false),
            ("0:0:0:0:0:0:0:1", "::1", true),
            ("::/0", "fd00::1", true),
            ("::/0", "10.0.0.1", false),
            ("localhost", "127.0.0.1", false),
        ] {
            let contains = AclHost::parse(host)
                .unwrap()
                .contains(client.parse().unwrap());
            assert_eq!(contains, expected, "{client} in {host}");
        }
        assert_eq!(["", "10.0.0.0/33", "a/8"].map(AclHost::parse), [None; 3]);
    }
}
