//! The records of one partition in a file. All numbers are big-endian.
//!
//! ```text
//! file   = block*
//! block  = length:u32 checksum:u32 record*      the CRC-32C and the length are those of the records
//! record = timestamp_ms:i64 key:bytes value:bytes count:u32 (name:bytes value:bytes)*
//! bytes  = length:u32 byte*                     the length 0xffffffff means absent
//! ```

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;

use bytes::{Buf, BufMut, Bytes};
use flotilla_client::{
    ConsumerRecord, Header, PartitionIndex, ProducerRecord, Timestamp, TopicName,
};

const HEAD_BYTES: usize = 8;
/// A block ends with the record that makes it this large.
const BLOCK_BYTES: usize = 1 << 20;
/// More than a full block and the largest record.
const BLOCK_BYTES_MAX: usize = 16 << 20;
const ABSENT: u32 = u32::MAX;

pub(super) struct RecordWriter {
    file: File,
    block: Vec<u8>,
}

impl RecordWriter {
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        Ok(Self {
            file: File::create_new(path)?,
            block: vec![0; HEAD_BYTES],
        })
    }

    pub(super) fn write(&mut self, records: &[ConsumerRecord]) -> io::Result<()> {
        for record in records {
            self.block.put_i64(record.timestamp.as_millis());
            self.put(record.key.as_deref());
            self.put(record.value.as_deref());
            self.block.put_u32(short(record.headers.len()));
            for header in &record.headers {
                self.put(Some(header.key.as_bytes()));
                self.put(header.value.as_deref());
            }
            if self.block.len() >= BLOCK_BYTES {
                self.end_block()?;
            }
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        self.end_block()?;
        self.file.sync_all()
    }

    fn put(&mut self, bytes: Option<&[u8]>) {
        self.block
            .put_u32(bytes.map_or(ABSENT, |bytes| short(bytes.len())));
        self.block.put_slice(bytes.unwrap_or_default());
    }

    fn end_block(&mut self) -> io::Result<()> {
        let (mut head, records) = self.block.split_at_mut(HEAD_BYTES);
        if !records.is_empty() {
            head.put_u32(short(records.len()));
            head.put_u32(crc32c::crc32c(records));
            self.file.write_all(&self.block)?;
            self.block.truncate(HEAD_BYTES);
        }
        Ok(())
    }
}

fn short(length: usize) -> u32 {
    length
        .try_into()
        .expect("invariant: a record has at most 8 MiB")
}

pub(super) struct RecordReader {
    file: File,
    topic: TopicName,
    partition: PartitionIndex,
}

impl RecordReader {
    pub(super) fn open(
        path: &Path,
        topic: TopicName,
        partition: PartitionIndex,
    ) -> io::Result<Self> {
        Ok(Self {
            file: File::open(path)?,
            topic,
            partition,
        })
    }

    /// The records of the next block. None at the end of the file.
    pub(super) fn read(&mut self) -> io::Result<Vec<ProducerRecord>> {
        let damaged = |what| {
            io::Error::new(
                ErrorKind::InvalidData,
                format!("the file is damaged: {what}"),
            )
        };
        let mut head = self.take(HEAD_BYTES)?;
        match head.len() {
            0 => return Ok(Vec::new()),
            HEAD_BYTES => {}
            _ => return Err(damaged("its end is missing")),
        }
        let (length, checksum) = (head.get_u32() as usize, head.get_u32());
        if !(1..=BLOCK_BYTES_MAX).contains(&length) {
            return Err(damaged("a block has an impossible length"));
        }
        let mut block = self.take(length)?;
        if block.len() < length {
            return Err(damaged("its end is missing"));
        }
        if crc32c::crc32c(&block) != checksum {
            return Err(damaged("a checksum is wrong"));
        }
        let mut records = Vec::new();
        while block.has_remaining() {
            records.push(
                self.decode(&mut block)
                    .ok_or_else(|| damaged("a record is invalid"))?,
            );
        }
        Ok(records)
    }

    /// Fewer bytes at the end of the file.
    fn take(&mut self, length: usize) -> io::Result<Bytes> {
        let mut bytes = Vec::with_capacity(length);
        (&mut self.file)
            .take(length as u64)
            .read_to_end(&mut bytes)?;
        Ok(bytes.into())
    }

    fn decode(&self, block: &mut Bytes) -> Option<ProducerRecord> {
        let field = |block: &mut Bytes| match block.try_get_u32().ok()? {
            ABSENT => Some(None),
            length => {
                (length as usize <= block.len()).then(|| Some(block.split_to(length as usize)))
            }
        };
        let timestamp = Some(Timestamp::from_millis(block.try_get_i64().ok()?));
        let (key, value) = (field(block)?, field(block)?);
        let headers = (0..block.try_get_u32().ok()?).map(|_| {
            Some(Header {
                key: String::from_utf8(field(block)??.to_vec()).ok()?,
                value: field(block)?,
            })
        });
        Some(ProducerRecord {
            topic: self.topic.clone(),
            partition: Some(self.partition),
            key,
            value,
            headers: headers.collect::<Option<_>>()?,
            timestamp,
        })
    }
}
