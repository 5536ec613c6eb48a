<?xml version="1.0" encoding="UTF-8"?>
<!-- A customer's file in pain.001.001.11: salaries and one supplier. -->
<ns0:Document xmlns:ns0="urn:iso:std:iso:20022:tech:xsd:pain.001.001.11" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
  <ns0:CstmrCdtTrfInitn>
    <ns0:GrpHdr>
      <ns0:MsgId>STEPPE-2026-11-11</ns0:MsgId>
      <ns0:CreDtTm>2026-11-20T17:45:00</ns0:CreDtTm>
      <ns0:NbOfTxs>3</ns0:NbOfTxs>
      <ns0:CtrlSum>4550.755</ns0:CtrlSum>
      <ns0:InitgPty>
        <ns0:Nm>Steppe &amp; Söhne</ns0:Nm>
        <ns0:Id><ns0:OrgId><ns0:AnyBIC>STEPKZKA</ns0:AnyBIC></ns0:OrgId></ns0:Id>
      </ns0:InitgPty>
    </ns0:GrpHdr>
    <ns0:PmtInf>
      <ns0:PmtInfId>SALARIES</ns0:PmtInfId>
      <ns0:PmtMtd>TRF</ns0:PmtMtd>
      <ns0:BtchBookg>true</ns0:BtchBookg>
      <ns0:NbOfTxs>2</ns0:NbOfTxs>
      <ns0:CtrlSum>4500.75</ns0:CtrlSum>
      <ns0:PmtTpInf><ns0:SvcLvl><ns0:Cd>SEPA</ns0:Cd></ns0:SvcLvl><ns0:CtgyPurp><ns0:Cd>SALA</ns0:Cd></ns0:CtgyPurp></ns0:PmtTpInf>
      <ns0:ReqdExctnDt><ns0:Dt>2026-11-25</ns0:Dt></ns0:ReqdExctnDt>
      <ns0:Dbtr><ns0:Nm>Steppe &amp; Söhne</ns0:Nm></ns0:Dbtr>
      <ns0:DbtrAcct><ns0:Id><ns0:IBAN>KZ869980000000000001</ns0:IBAN></ns0:Id><ns0:Ccy>EUR</ns0:Ccy></ns0:DbtrAcct>
      <ns0:DbtrAgt><ns0:FinInstnId><ns0:BICFI>TULPKZKA</ns0:BICFI></ns0:FinInstnId></ns0:DbtrAgt>
      <ns0:ChrgBr>SLEV</ns0:ChrgBr>
      <ns0:CdtTrfTxInf>
        <ns0:PmtId><ns0:InstrId>S-1</ns0:InstrId><ns0:EndToEndId>SAL-11-0001</ns0:EndToEndId><ns0:UETR>8a562c67-ca16-48ba-b074-65581be6f001</ns0:UETR></ns0:PmtId>
        <ns0:Amt><ns0:InstdAmt Ccy="EUR">2500.75</ns0:InstdAmt></ns0:Amt>
        <ns0:Cdtr><ns0:Nm>Aigerim Sadykova</ns0:Nm></ns0:Cdtr>
        <ns0:CdtrAcct><ns0:Id><ns0:IBAN>KZ599980000000000002</ns0:IBAN></ns0:Id></ns0:CdtrAcct>
        <ns0:RmtInf><ns0:Ustrd>Salary November</ns0:Ustrd><ns0:Ustrd>thank you</ns0:Ustrd></ns0:RmtInf>
      </ns0:CdtTrfTxInf>
      <ns0:CdtTrfTxInf>
        <ns0:PmtId><ns0:EndToEndId>SAL-11-0002</ns0:EndToEndId></ns0:PmtId>
        <ns0:Amt><ns0:InstdAmt Ccy="EUR">2000</ns0:InstdAmt></ns0:Amt>
        <ns0:CdtrAgt><ns0:FinInstnId><ns0:BICFI>DEUTDEFF</ns0:BICFI></ns0:FinInstnId></ns0:CdtrAgt>
        <ns0:Cdtr><ns0:Nm><![CDATA[Jörg & Partner]]></ns0:Nm></ns0:Cdtr>
        <ns0:CdtrAcct><ns0:Id><ns0:IBAN>DE73370400440000000007</ns0:IBAN></ns0:Id></ns0:CdtrAcct>
        <ns0:Purp><ns0:Cd>BONU</ns0:Cd></ns0:Purp>
        <ns0:RmtInf><ns0:Strd><ns0:CdtrRefInf><ns0:Ref>RF18539007547034</ns0:Ref></ns0:CdtrRefInf></ns0:Strd></ns0:RmtInf>
      </ns0:CdtTrfTxInf>
    </ns0:PmtInf>
    <ns0:PmtInf>
      <ns0:PmtInfId>SUPPLIER</ns0:PmtInfId>
      <ns0:PmtMtd>TRF</ns0:PmtMtd>
      <ns0:ReqdExctnDt><ns0:DtTm>2026-11-26T09:30:00+05:00</ns0:DtTm></ns0:ReqdExctnDt>
      <ns0:Dbtr><ns0:Nm>Steppe &amp; Söhne</ns0:Nm></ns0:Dbtr>
      <ns0:DbtrAcct><ns0:Id><ns0:IBAN>KZ869980000000000001</ns0:IBAN></ns0:Id></ns0:DbtrAcct>
      <ns0:DbtrAgt><ns0:FinInstnId><ns0:ClrSysMmbId><ns0:MmbId>998</ns0:MmbId></ns0:ClrSysMmbId></ns0:FinInstnId></ns0:DbtrAgt>
      <ns0:CdtTrfTxInf>
        <ns0:PmtId><ns0:EndToEndId>INV-77</ns0:EndToEndId></ns0:PmtId>
        <ns0:Amt><ns0:InstdAmt Ccy="KWD">50.005</ns0:InstdAmt></ns0:Amt>
        <ns0:Cdtr><ns0:Nm>Gulf Parts</ns0:Nm></ns0:Cdtr>
        <ns0:CdtrAcct><ns0:Id><ns0:Othr><ns0:Id>0007-123</ns0:Id><ns0:SchmeNm><ns0:Cd>BBAN</ns0:Cd></ns0:SchmeNm></ns0:Othr></ns0:Id></ns0:CdtrAcct>
      </ns0:CdtTrfTxInf>
    </ns0:PmtInf>
    <ns0:SplmtryData><ns0:Envlp><x:GrpHdr xmlns:x="urn:other"><x:MsgId>NOT-THE-MESSAGE</x:MsgId><CdtTrfTxInf xmlns="urn:other"><Amt/></CdtTrfTxInf></x:GrpHdr></ns0:Envlp></ns0:SplmtryData>
  </ns0:CstmrCdtTrfInitn>
</ns0:Document>
